// Command mutants injects deliberate faults into the product, one at a time, and reports which test
// catches each. Run it in the root of the module.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	only := flag.String("only", "", "try the mutants whose fault or file has this text, and write no report")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Stdout, *only)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer, only string) error {
	began := time.Now()
	chosen := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool {
		return !strings.Contains(m.fault, only) && !strings.Contains(m.file, only)
	})
	if len(chosen) == 0 {
		return fmt.Errorf("no mutant has %q in its fault or file", only)
	}
	var suites []suite
	for _, m := range chosen {
		if !slices.Contains(suites, m.suite()) {
			suites = append(suites, m.suite())
		}
	}
	for _, s := range suites {
		if err := checkBaseline(ctx, ".", s); err != nil {
			return err
		}
	}
	var rows []string
	var failures []error
	for _, m := range chosen {
		test, err := m.try(ctx, ".")
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			test, failures = "NOT CAUGHT", append(failures, fmt.Errorf("%s: %w", m.fault, err))
		}
		_, _ = fmt.Fprintf(out, "%s: %s: %s\n", m.file, m.fault, test)
		rows = append(rows, fmt.Sprintf("| %s | `%s` | `%s` |\n", m.fault, m.file, test))
	}
	_, _ = fmt.Fprintf(out, "%d of %d caught in %v\n", len(chosen)-len(failures), len(chosen),
		time.Since(began).Round(time.Second))
	if len(failures) > 0 || only != "" {
		return errors.Join(failures...)
	}
	return writeReport(rows)
}

// writeReport replaces the rows of the table at the end of the README.
func writeReport(rows []string) error {
	const file, head = "test/mutants/README.md", "| fault | where | caught by |\n|---|---|---|\n"
	page, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, _, _ := strings.Cut(string(page), head)
	return os.WriteFile(file, []byte(before+head+strings.Join(rows, "")), 0o600)
}
