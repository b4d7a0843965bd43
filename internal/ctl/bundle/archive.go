package bundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// manifest lists what is in a bundle.
type manifest struct {
	MadeAt time.Time     `json:"made_at"`
	MadeBy string        `json:"made_by"`
	Nodes  []*nodeBundle `json:"nodes"`
	// Doctor is what the doctor found; its error where it could not be asked.
	Doctor bundled `json:"doctor"`
}

// nodeBundle is a node's part. Error is why it is missing, or ends early.
type nodeBundle struct {
	NodeID string    `json:"node_id"`
	Error  string    `json:"error"`
	Files  []bundled `json:"files"`
}

// bundled is a file. Error is why it is missing or not whole.
type bundled struct {
	Name  string `json:"name"`
	Bytes int    `json:"bytes"`
	Error string `json:"error"`
}

// bundle is an archive in the making.
type bundle struct {
	zip  *gzip.Writer
	tar  *tar.Writer
	now  time.Time
	root string
	m    *manifest
}

func newBundle(w io.Writer, now time.Time, m *manifest) *bundle {
	zip := gzip.NewWriter(w)
	return &bundle{zip: zip, tar: tar.NewWriter(zip), now: now, root: "sentineld-debug-" + now.Format("20060102T150405Z"), m: m}
}

// take writes each file as soon as its last part is there. A stream that breaks leaves what there was.
func (b *bundle) take(part *sentinelv1.CollectBundleResponse, next func() (*sentinelv1.CollectBundleResponse, error)) error {
	var node *nodeBundle
	var file *bundled
	var text bytes.Buffer
	finish := func() error {
		if file == nil {
			return nil
		}
		file.Bytes = text.Len()
		node.Files = append(node.Files, *file)
		err := b.add(path.Join(plainName(node.NodeID), plainName(file.Name)), text.Bytes())
		file = nil
		text.Reset()
		return err
	}
	var err error
	for ; err == nil; part, err = next() {
		if node == nil || node.NodeID != part.GetNodeId() || file == nil || file.Name != part.GetName() {
			if err := finish(); err != nil {
				return err
			}
		}
		if node == nil || node.NodeID != part.GetNodeId() {
			node = &nodeBundle{NodeID: part.GetNodeId(), Files: []bundled{}}
			b.m.Nodes = append(b.m.Nodes, node)
		}
		if part.GetName() == "" {
			node.Error = part.GetError()
			continue
		}
		if file == nil {
			file = &bundled{Name: part.GetName()}
		}
		file.Error = part.GetError()
		text.Write(part.GetData())
	}
	if !errors.Is(err, io.EOF) {
		node.Error = "the transfer was interrupted: " + exit.Message(err)
	}
	return finish()
}

// doctor adds what the doctor found.
func (b *bundle) doctor(text []byte, err error) error {
	b.m.Doctor = bundled{Name: "doctor.json", Bytes: len(text)}
	if err != nil {
		b.m.Doctor.Error = exit.Message(err)
		return nil
	}
	return b.add("doctor.json", text)
}

func (b *bundle) add(name string, text []byte) error {
	err := b.tar.WriteHeader(&tar.Header{Name: path.Join(b.root, name), Mode: 0o600, Size: int64(len(text)), ModTime: b.now})
	if err != nil {
		return err
	}
	_, err = b.tar.Write(text)
	return err
}

// close ends the archive with the manifest.
func (b *bundle) close() error {
	text, err := json.MarshalIndent(b.m, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(b.add("manifest.json", append(text, '\n')), b.tar.Close(), b.zip.Close())
}

// plainName keeps what a node says out of the paths of an archive.
func plainName(s string) string {
	s = strings.Map(func(r rune) rune {
		if r == '.' || r == '-' || r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
			return r
		}
		return '_'
	}, s)
	if strings.Trim(s, ".") == "" {
		return "_"
	}
	return s
}
