package ctl

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// recorded returns a fake with the responses of a real cluster. Each file in testdata/manual is the
// output of "sentinelctl NAME -o json". The events cover the time from a crash to the switch.
func recorded(t *testing.T) *cluster {
	t.Helper()
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join("testdata", "manual", name+".json"))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	into := func(b []byte, m proto.Message) {
		if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(b, m); err != nil {
			t.Fatalf("got %T: %v; want no error", m, err)
		}
	}
	var (
		masters   sentinelv1.ListMastersResponse
		failovers sentinelv1.ListFailoversResponse
		nodes     sentinelv1.ListNodesResponse
		diagnosis sentinelv1.DiagnoseResponse
		more      struct {
			Checks []json.RawMessage `json:"failover_checks"`
		}
	)
	c := &cluster{
		changed: true, quorumOK: true, status: &sentinelv1.GetStatusResponse{},
		explain: &sentinelv1.ExplainMasterResponse{},
	}
	for name, m := range map[string]proto.Message{
		"masters": &masters, "history": &failovers, "nodes": &nodes, "doctor": &diagnosis, "status": c.status,
		"explain": c.explain,
	} {
		into(read(name), m)
	}
	if err := json.Unmarshal(read("masters"), &more); err != nil {
		t.Fatal(err)
	}
	for _, b := range more.Checks {
		check := &sentinelv1.FailoverCheck{}
		into(b, check)
		c.checks = append(c.checks, check)
	}
	for line := range bytes.Lines(read("events")) {
		e := &sentinelv1.Event{}
		into(line, e)
		c.events = append(c.events, e)
	}
	c.masters, c.failovers, c.nodes = masters.GetMasters(), failovers.GetFailovers(), nodes.GetNodes()
	c.diagnosis = []*sentinelv1.DiagnoseResponse{&diagnosis}
	return c
}

// TestDocsGuideShowsActualCommandOutput runs the commands in docs/guides/sentinelctl.md; -update rewrites their output.
func TestDocsGuideShowsActualCommandOutput(t *testing.T) {
	const path = "../../../docs/guides/sentinelctl.md"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	at := recorded(t).serve(t)
	page := regexp.MustCompile("(?s)```\n\\$ .*?```").ReplaceAllStringFunc(string(text), func(block string) string {
		var shown []string
		for _, line := range regexp.MustCompile(`(?m)^\$ sentinelctl .*$`).FindAllString(block, -1) {
			r := ctl(t.Context(), t, at, nil, strings.Fields(line)[2:]...)
			if r.status != exit.OK {
				t.Errorf("%s: got exit %d, %s; want %d", line, r.status, r.stderr, exit.OK)
			}
			shown = append(shown, line+"\n"+r.stdout)
		}
		return "```\n" + strings.Join(shown, "\n") + "```"
	})
	current(t, path, page)
}

// TestDocsMentionOnlyExistingCommandsAndFlags checks that every sentinelctl command and flag in the
// documentation exists.
func TestDocsMentionOnlyExistingCommandsAndFlags(t *testing.T) {
	pages, err := filepath.Glob("../../../docs/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("got %v, %v; want pages and no error", pages, err)
	}
	named := regexp.MustCompile("(?m)(?:^ *|`|\\$ |sudo |&& |-- |/tools/)sentinelctl ([^`\n#;|&]+)")
	for _, page := range append(pages, "../../../README.md", "../../../docs/README.md", "../../../docs/troubleshooting.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range named.FindAllStringSubmatch(string(text), -1) {
			words := strings.Fields(found[1])
			if strings.ToUpper(words[0]) == words[0] { // a placeholder
				continue
			}
			root := newApp(nil, nil, nil).newRootCommand()
			cmd, _, err := root.Find(words)
			if err != nil || cmd == root && !strings.HasPrefix(words[0], "-") {
				t.Errorf("%s: sentinelctl %s: no such command", page, found[1])
				continue
			}
			cmd.InitDefaultHelpFlag()
			for _, word := range words {
				name, long := strings.CutPrefix(word, "--")
				name, _, _ = strings.Cut(name, "=")
				if long && cmd.Flag(name) == nil {
					t.Errorf("%s: sentinelctl %s: no flag --%s", page, found[1], name)
				}
			}
		}
	}
}
