package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

// sentinelctl runs sentinelctl and returns its human-readable output.
func (d *sentineld) sentinelctl(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, d.ctl,
		append([]string{"--endpoints", d.endpoints, "--output", "table"}, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("sentinelctl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

var restartLine = regexp.MustCompile(`(\S+): master \S+ at (\S+) restarted and remained the master; .* lost`)

// restartsIn returns the masters that restarted after since, according to the text output of
// sentinelctl history. The JSON output does not include restarts.
func restartsIn(text string, since time.Time) ([]string, error) {
	if strings.Contains(text, "master restarts are not shown") {
		return nil, errors.New(text)
	}
	var masters []string
	for _, m := range restartLine.FindAllStringSubmatch(text, -1) {
		at, err := time.Parse(time.RFC3339, m[1])
		if err != nil {
			return nil, err
		}
		if at.After(since) {
			masters = append(masters, m[2])
		}
	}
	return masters, nil
}
