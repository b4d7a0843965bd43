package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

const module = "github.com/raftsentinel/raftsentinel"

// event is one line of "go test -json": see "go doc cmd/test2json".
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64
	// Key names an attribute that a test has set.
	Key string
	// ImportPath identifies the build that printed Output, and FailedBuild the build that made a
	// package fail.
	ImportPath  string
	FailedBuild string
}

// dir returns the package as an argument for go test.
func (e event) dir() string { return "." + strings.TrimPrefix(e.Package, module) }

// readEvents sends every line as an event. A line that is not JSON becomes output that belongs to
// no package.
func readEvents(r io.Reader, events chan<- event) error {
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			var e event
			if json.Unmarshal(line, &e) != nil {
				e = event{Action: "output", Output: string(line)}
			}
			events <- e
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
