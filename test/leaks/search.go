package leaks

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// record adds data to the text that is searched for secrets.
func (r *run) record(source string, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen[source] = append(r.seen[source], data...)
}

// recordBundle records every file in an administrator's debug bundle.
func (r *run) recordBundle() {
	path := r.root + "/bundle.tar.gz"
	r.ctl("debug", "bundle", path)
	compressed, err := os.ReadFile(path)
	r.must(err)
	unzipped, err := gzip.NewReader(bytes.NewReader(compressed))
	r.must(err)
	var all []byte
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		r.must(err)
		content, err := io.ReadAll(archive)
		r.must(err)
		r.record("the bundle's file "+header.Name, content)
		all = append(all, content...)
	}
	if find(all, Master) < 0 {
		r.t.Error("the bundle does not mention the master")
	}
}

// recordFiles records the generator's output, the node's logs, and all world-readable files.
func (r *run) recordFiles() {
	r.record("the generator's output", []byte(r.Output))
	for _, path := range []string{r.logFile(), r.node.LogPath()} {
		log, err := os.ReadFile(path)
		r.must(err)
		r.record("the log "+path, log)
	}
	for _, dir := range []string{r.root, r.OutputDir} {
		if dir == "" {
			continue
		}
		r.must(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
			if err != nil || !info.Mode().IsRegular() || info.Mode()&0o004 == 0 {
				return err
			}
			content, err := os.ReadFile(path)
			r.record("the world-readable file "+path, content)
			return err
		}))
	}
}

// search reports every secret in the recorded text.
func (r *run) search() {
	r.mu.Lock()
	defer r.mu.Unlock()
	const context = 40
	for _, source := range slices.Sorted(maps.Keys(r.seen)) {
		text := r.seen[source]
		for _, kind := range slices.Sorted(maps.Keys(r.marks)) {
			if at := find(text, r.marks[kind]); at >= 0 {
				r.t.Errorf("%s reveals %s: %q", source, kind, text[max(0, at-context):min(len(text), at+context)])
			}
		}
	}
}

// find returns the position of a mark in text, also in lower or upper case, or -1.
func find(text []byte, mark string) int {
	m := []byte(mark)
	return max(bytes.Index(text, m), bytes.Index(text, bytes.ToLower(m)), bytes.Index(text, bytes.ToUpper(m)))
}
