// Command run is "go test" for people: it shows progress, and ends with each failed test, its message, the command that
// reruns it, and the directory with the logs.
//
// Usage, in the root of the module:
//
//	go run ./test/run [NAME=VALUE ...] [flags of go test] ./package ... [-args flags of the tests]
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// progressEvery is the longest time without output.
const progressEvery = 15 * time.Second

var errFailed = errors.New("tests failed")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Stdout, "", parseCommand(os.Environ(), os.Args[1:]))
	stop()
	if err == nil {
		return
	}
	if !errors.Is(err, errFailed) { // the report already shows the failures
		fmt.Fprintln(os.Stderr, "test/run:", err)
	}
	os.Exit(1)
}

// run runs the tests in dir. The directory for logs is removed unless a test fails.
func run(ctx context.Context, out io.Writer, dir string, c command) error {
	if len(c.packages) == 0 {
		return errors.New("no packages are given")
	}
	logs, err := os.MkdirTemp("", "sentineld-test-logs-")
	if err != nil {
		return err
	}
	r := newReport(out, c)
	exit := follow(ctx, dir, c, logs, r)
	if err := r.summarize(logs); err != nil {
		return err
	}
	return errors.Join(exit, os.RemoveAll(logs))
}

// follow starts go test and passes its events to the report until it exits.
func follow(ctx context.Context, dir string, c command, logs string, r *report) error {
	cmd := exec.CommandContext(ctx, "go", c.arguments()...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(append(os.Environ(), c.env...), "TEST_LOGS="+logs)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	events := make(chan event)
	var readErr error
	go func() {
		defer close(events)
		readErr = readEvents(stdout, events)
	}()
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		select {
		case e, ok := <-events:
			if !ok {
				return errors.Join(readErr, cmd.Wait())
			}
			r.add(e)
		case <-tick.C:
			r.progress()
		}
	}
}
