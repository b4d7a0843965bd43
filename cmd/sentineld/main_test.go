package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// Arguments that Redis users type by habit get a hint, and an implicit data directory gets a
// warning.
func TestLoadConfigPrintsHintsAndWarnings(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("a.conf", []byte("port 26379\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, says string
		ok         bool
	}{
		{"--port 27777 a.conf", "the configuration file must be the first argument: put a.conf before --port\n", false},
		{"--port x", "--port: ", false},
		{
			"a.conf --port 27777",
			"dir is not set, so the state is stored in the current directory, " + here + "\n", true,
		},
		{"a.conf --dir " + here, "", true},
		{"--dev", "", true},
	} {
		var out bytes.Buffer
		_, ok := loadConfig(strings.Fields(c.args), nil, &out)
		if ok != c.ok || !strings.Contains(out.String(), c.says) || c.says == "" && out.Len() > 0 ||
			c.args == "--port x" && strings.Contains(out.String(), "must be the first argument") {
			t.Errorf("%s: got %v, %q; want %v, %q", c.args, ok, &out, c.ok, c.says)
		}
	}
}

// The printed command works as it is, and a node without HTTP mentions no dashboard.
func TestDevInstructionsMatchBinaryPathAndPorts(t *testing.T) {
	for line, want := range map[string]string{
		"bin/sentineld --dev":                         ": bin/sentinelctl monitor mymaster 127.0.0.1 6379 1\nDashboard: http://127.0.0.1:26679/\n",
		"sentineld --dev --grpc-port 7 --http-port 0": ": sentinelctl --endpoints 127.0.0.1:7 monitor mymaster 127.0.0.1 6379 1\n",
	} {
		args := strings.Fields(line)
		c, _, err := parseConfig(args[1:], nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := devInstructions(args[0], c); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q; want it to end with %q", line, got, want)
		}
	}
}
