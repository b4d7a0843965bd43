package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// skippedTest fails on nearly any change to raftfsm, without showing which guarantee is broken.
const skippedTest = "^TestKeptReleases$"

var errSurvived = errors.New("no test fails")

// mutatedSource returns the contents of m's file, in the module at root, with the fault applied.
func (m mutant) mutatedSource(root string) (string, error) {
	data, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(data), m.text); n != 1 {
		return "",
			fmt.Errorf("%s has %q %d times, want once: bring test/mutants/mutants.go up to date", m.file, m.text, n)
	}
	return strings.Replace(string(data), m.text, m.replacement, 1), nil
}

// suite is a selection of tests.
type suite struct {
	pkg string
	// flags are further flags for go test, separated by spaces.
	flags string
}

// randomSchedules is the suite that must catch the [scheduleMutants].
var randomSchedules = suite{"failover", "-run ^TestSchedules$ -schedules 300 -shorten=false"}

// suite returns the tests that must catch m. They are usually those of m's own package. The tests of failover also
// cover the packages below it that the scenarios run.
func (m mutant) suite() suite {
	switch dir := path.Dir(m.file); {
	case slices.Contains(scheduleMutants, m):
		return randomSchedules
	case strings.HasPrefix(dir, "failover/") && dir != "failover/executor":
		return suite{pkg: "failover"}
	default:
		return suite{pkg: dir}
	}
}

// checkBaseline returns an error unless a suite passes without a fault.
func checkBaseline(ctx context.Context, root string, s suite) error {
	test, err := firstFailure(ctx, root, s)
	if test != "" {
		return fmt.Errorf("%s fails without a fault", test)
	}
	return err
}

// try returns the first test that fails with the fault. The compiler reads the fault from an
// overlay, so no source file changes.
func (m mutant) try(ctx context.Context, root string) (string, error) {
	source, err := m.mutatedSource(root)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	faulty, overlay := filepath.Join(dir, filepath.Base(m.file)), filepath.Join(dir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {m.file: faulty}})
	if err := errors.Join(err, os.WriteFile(faulty, []byte(source), 0o600),
		os.WriteFile(overlay, replace, 0o600)); err != nil {
		return "", err
	}
	test, err := firstFailure(ctx, root, m.suite(), "-overlay", overlay)
	if test == "" && err == nil {
		return "", errSurvived
	}
	return test, err
}

// firstFailure returns the first failing test of a suite, or "" if all tests pass. It returns an
// error if the package fails without a failed test, as after a compile error or a timeout.
func firstFailure(ctx context.Context, root string, s suite, flags ...string) (string, error) {
	common := []string{"test", "./" + s.pkg, "-json", "-failfast", "-count", "1", "-skip", skippedTest}
	cmd := exec.CommandContext(ctx, "go", slices.Concat(common, flags, strings.Fields(s.flags))...)
	cmd.Dir, cmd.Stderr = root, os.Stderr
	// Use a process group, so that an interrupt also stops the test binary.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	out, err := cmd.Output()
	if err == nil {
		return "", nil
	}
	var output strings.Builder
	for events := json.NewDecoder(bytes.NewReader(out)); ; {
		var e struct{ Action, Test, Output string }
		if events.Decode(&e) != nil {
			return "", fmt.Errorf("go test ./%s: %w\n%s", s.pkg, err, output.String())
		}
		if e.Action == "fail" && e.Test != "" {
			return e.Test, nil
		}
		if e.Test == "" || strings.HasPrefix(e.Output, "panic:") {
			output.WriteString(e.Output)
		}
	}
}
