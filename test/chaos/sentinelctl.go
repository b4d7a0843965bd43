package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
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

// exitCheckFailed is the exit code of sentinelctl for a failed check.
const exitCheckFailed = 5

// predictZoneLoss runs explain --without-zone, and returns the predictions by master name. It returns
// an error unless a majority remains, and the exit code agrees with the predictions.
func (d *sentineld) predictZoneLoss(
	ctx context.Context, zone string,
) (map[string]*sentinelv1.MasterAfterZoneLoss, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, d.ctl, "--endpoints", d.endpoints, "explain", "--without-zone", zone, "-o", "json")
	cmd.Stderr = &stderr
	out, runErr := cmd.Output()
	var response sentinelv1.ExplainZoneLossResponse
	decoder := protojson.UnmarshalOptions{DiscardUnknown: true} // sentinelctl adds the field "local".
	if err := decoder.Unmarshal(out, &response); err != nil {
		return nil, fmt.Errorf("explain --without-zone %s: %w: %s%s", zone, errors.Join(runErr, err), out, &stderr)
	}
	predicted, wantCode := map[string]*sentinelv1.MasterAfterZoneLoss{}, 0
	for _, m := range response.GetMasters() {
		predicted[m.GetName()] = m
		if !m.GetSurvives() {
			wantCode = exitCheckFailed
		}
	}
	if code := cmd.ProcessState.ExitCode(); code != wantCode || !response.GetMajority() {
		return nil, fmt.Errorf("explain --without-zone %s: exit code %d; want %d and a majority: %s%s",
			zone, code, wantCode, out, &stderr)
	}
	return predicted, nil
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
