package scale

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// importAll adds groups with the given options in one sentinelctl command. It returns the time, in
// milliseconds, until every node knew them.
func (w *setup) importAll(ctx context.Context, groups []*group, options ...string) (float64, error) {
	var b strings.Builder
	for _, s := range groups {
		host, port, err := net.SplitHostPort(s.master)
		if err != nil {
			return 0, err
		}
		fmt.Fprintf(&b, "sentinel monitor %s %s %s %d\n", s.name, host, port, len(w.nodes)/2+1)
		for _, o := range options {
			name, value, _ := strings.Cut(o, " ")
			fmt.Fprintf(&b, "sentinel %s %s %s\n", name, s.name, value)
		}
	}
	file := filepath.Join(w.lab.Dir(), "sets.conf")
	if err := os.WriteFile(file, []byte(b.String()), 0o600); err != nil {
		return 0, err
	}
	begun := time.Now()
	if err := w.apply(ctx, file); err != nil {
		return 0, err
	}
	if err := w.waitUntilKnown(ctx, groups); err != nil {
		return 0, err
	}
	return millisSince(begun), nil
}

func (w *setup) apply(ctx context.Context, file string) error {
	var out strings.Builder
	sentinelctl := w.o.program(w.subject, "sentinelctl")
	c := exec.CommandContext(ctx, sentinelctl, "--endpoints", w.grpcEndpoints(), "apply", file)
	c.Stdout, c.Stderr = &out, &out // The reason for a failed change is on stdout.
	if err := c.Run(); err != nil {
		return fmt.Errorf("sentinelctl apply: %w: %s", err, out.String())
	}
	return nil
}
