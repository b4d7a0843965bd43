// Package bundle writes the archive of "sentinelctl debug bundle".
package bundle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/version"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// API is the part of the gRPC API that a [Collector] uses.
type API interface {
	CollectBundle(context.Context, *sentinelv1.CollectBundleRequest,
		...grpc.CallOption) (grpc.ServerStreamingClient[sentinelv1.CollectBundleResponse], error)
}

// Collector writes debug bundles.
type Collector struct {
	API API
	// Diagnose runs the checks of "sentinelctl doctor", including those that pass.
	Diagnose func(ctx context.Context) (*sentinelv1.DiagnoseResponse, error)
	Console  *console.Console
	// Local collects data only from the contacted node.
	Local bool
}

// Run collects a bundle within limit, writes it to file, which must not exist, and prints a
// summary. now is the timestamp of the archive. Once any data has arrived, missing data causes only
// a warning, even if limit expires.
func (c *Collector) Run(ctx context.Context, file string, now time.Time, limit time.Duration) error {
	m, err := c.writeBundle(ctx, file, now, limit)
	if err != nil {
		return err
	}
	return c.printBundle(m)
}

// bundleJSON is the JSON output of the command.
type bundleJSON struct {
	File  string `json:"file"`
	Bytes int64  `json:"bytes"`
	manifest
}

// writeBundle writes a bundle to a new file with mode 0600, and returns its manifest. It refuses an
// existing file, and removes the new file after an error.
func (c *Collector) writeBundle(
	ctx context.Context,
	file string,
	now time.Time,
	limit time.Duration,
) (_ *bundleJSON, err error) {
	longer, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stream, err := c.API.CollectBundle(longer, &sentinelv1.CollectBundleRequest{OwnOnly: c.Local})
	if err != nil {
		return nil, err
	}
	first, err := stream.Recv() // Wait for data first, so that a failure leaves no empty file.
	if errors.Is(err, io.EOF) {
		err = exit.ErrIncomplete
	}
	if err != nil {
		return nil, err
	}
	out, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil, exit.With(exit.Refused,
			fmt.Errorf("%s already exists, so nothing was written; specify a different file", file))
	}
	if err != nil {
		return nil, exit.Failedf("%w", err)
	}
	defer func() {
		if err != nil {
			_ = os.Remove(file)
		}
	}()
	done := &bundleJSON{File: file, MadeAt: now, MadeBy: "sentinelctl " + version.String()}
	b := newArchive(out, now, &done.manifest)
	err = errors.Join(b.addNodeFiles(first, stream.Recv), b.addDiagnosis(c.diagnosisJSON(longer)), b.close(),
		out.Close(), ctx.Err())
	if err != nil {
		return nil, err
	}
	info, err := os.Stat(file)
	if err == nil {
		done.Bytes = info.Size()
	}
	return done, err
}

// diagnosisJSON runs the doctor's checks on the cluster, and returns the response as the contents
// of doctor.json.
func (c *Collector) diagnosisJSON(ctx context.Context) ([]byte, error) {
	d, err := c.Diagnose(ctx)
	if err != nil {
		return nil, err
	}
	return append(sentinelv1.JSON(d), '\n'), nil
}

// printBundle warns about missing data, and prints a summary of the bundle.
func (c *Collector) printBundle(m *bundleJSON) error {
	for _, n := range m.Nodes {
		if n.Error != "" {
			c.Console.Noticef("warning: node %s: %s", render.Printable(n.NodeID), render.Printable(n.Error))
		}
		for _, f := range n.Files {
			if f.Error != "" {
				c.Console.Noticef("warning: node %s: %s: %s", render.Printable(n.NodeID), render.Printable(f.Name),
					render.Printable(f.Error))
			}
		}
	}
	if m.Doctor.Error != "" {
		c.Console.Noticef("warning: could not run the doctor checks: %s", render.Printable(m.Doctor.Error))
	}
	if c.Console.JSON {
		return c.Console.WriteValue(m)
	}
	t := render.NewTable("NODE", "FILES", "BYTES")
	for _, n := range m.Nodes {
		total := 0
		for _, f := range n.Files {
			total += f.Bytes
		}
		t.Add(n.NodeID, len(n.Files), render.Bytes(int64(total)))
	}
	if err := t.Write(c.Console.Out); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.Console.Out, "wrote %s, %s\n", m.File, render.Bytes(m.Bytes))
	return err
}
