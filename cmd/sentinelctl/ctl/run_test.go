package ctl

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// TestReadsFallBackToLocalStateWithoutALeader checks that reads work without a leader, and report
// the age of the state.
func TestReadsFallBackToLocalStateWithoutALeader(t *testing.T) {
	for name, with := range map[string]func(*cluster){
		"no leader":    func(c *cluster) { c.fail = refusal(t, codes.Unavailable, "no leader") },
		"unresponsive": func(c *cluster) { c.hang = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := sample()
				with(fake)
				for _, args := range [][]string{
					{"masters"},
					{"master", "cache"},
					{"replicas", "cache"},
					{"get-master-addr", "cache"},
					{"nodes"},
					{"explain", "cache"},
					{"ckquorum", "cache"},
					{"ckquorum", "--all"},
					{"history"},
				} {
					r := execute(t.Context(), memoryApp(t, fake), append(args, "--timeout", "500ms", "-o", "json")...)
					if r.status != exit.OK || !strings.Contains(r.stdout, `"local": true`) {
						t.Errorf("%v: got exit %d, %s %s; want exit %d and output that contains %q",
							args, r.status, r.stdout, r.stderr, exit.OK, `"local": true`)
					}
					if args[0] != "explain" &&
						r.stderr != "sentinelctl: showing the node's local state, which is 2500 ms old\n" {
						t.Errorf("%v: stderr %q; want a note that the state is local and 2500 ms old", args, r.stderr)
					}
				}
			})
		})
	}
	r := ctl(t.Context(), t, sample().serve(t), nil, "get-master-addr", "cache", "--local")
	if r.stdout != "10.0.0.1 6379\n" ||
		r.stderr != "sentinelctl: showing the node's local state, which is 2500 ms old\n" {
		t.Errorf("--local: got %q %q; want %q, %q", r.stdout, r.stderr, "10.0.0.1 6379\n",
			"sentinelctl: showing the node's local state, which is 2500 ms old\n")
	}
}

// TestPasswordIsReadFromFileOrStdinAndNeverShown checks that a password is read from a file or
// stdin, and is never shown.
func TestPasswordIsReadFromFileOrStdinAndNeverShown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pass")
	if err := os.WriteFile(file, []byte("from a file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{"@" + file: "from a file", "-": "from stdin"} {
		fake := sample()
		r := ctl(t.Context(), t, fake.serve(t), strings.NewReader("from stdin\r\n"), "set", "cache", "auth-pass="+value)
		q, ok := fake.asked[len(fake.asked)-1].(*sentinelv1.UpdateMasterRequest)
		if r.status != exit.OK || !ok || q.GetOptions().GetAuthPass() != want {
			t.Errorf("%s: got exit %d, asked %v; want %d", value, r.status, fake.asked, exit.OK)
		}
		if strings.Contains(r.stdout+r.stderr, want) {
			t.Errorf("%s: the output contains the password: %q %q", value, r.stdout, r.stderr)
		}
	}
	r := ctl(t.Context(), t, sample().serve(t), strings.NewReader("x"), "set", "cache", "auth-pass=-", "auth-user=-")
	if r.status != exit.Usage {
		t.Errorf("two values from stdin: got exit %d; want %d", r.status, exit.Usage)
	}
}

func TestSettingsFromFlagsEnvironmentAndConfigFile(t *testing.T) {
	endpoint := sample().serve(t)
	home := t.TempDir()
	config := filepath.Join(home, "sentinelctl", "config")
	if err := os.MkdirAll(filepath.Dir(config), 0o700); err != nil {
		t.Fatal(err)
	}
	put := func(text string) {
		t.Helper()
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	do := func(args ...string) (int, string, string) {
		var stdout, stderr strings.Builder
		code := Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr)
		return code, stdout.String(), stderr.String()
	}
	t.Setenv("XDG_CONFIG_HOME", home)
	put("# mine\nendpoints\t" + endpoint + "\noutput json\n")
	if code, out, _ := do("get-master-addr", "cache"); code != 0 || !strings.Contains(out, `"host"`) {
		t.Errorf("file: got exit %d, %q; want exit %d and output that contains %q", code, out, 0, `"host"`)
	}
	t.Setenv("SENTINELCTL_OUTPUT", "table")
	if code, out, _ := do("get-master-addr", "cache"); code != 0 || out != "10.0.0.1 6379\n" {
		t.Errorf("environment over file: got exit %d, %q; want %d, %q", code, out, 0, "10.0.0.1 6379\n")
	}
	if code, out, _ := do("get-master-addr", "cache", "-o", "json"); code != 0 || !strings.Contains(out, `"host"`) {
		t.Errorf("flag over environment: got exit %d, %q; want exit %d and output that contains %q",
			code, out, 0, `"host"`)
	}
	put("endpoints 127.0.0.1:1," + endpoint + "\n")
	if code, _, text := do("masters"); code != 0 {
		t.Errorf("second endpoint: got exit %d, %q; want %d", code, text, 0)
	}
	put("endpoints " + endpoint + "\ncolour red\n")
	if code, _, text := do("masters"); code != 2 || !strings.Contains(text, config+`:2: unknown setting "colour"`) {
		t.Errorf("unknown name: got exit %d, %q; want exit %d and output that contains %q", code, text, 2,
			config+`:2: unknown setting "colour"`)
	}
	put("\ufeffendpoints " + endpoint + "\r\noutput json\r\n")
	if code, _, text := do("masters"); code != 0 {
		t.Errorf("with a BOM and CRLF: got exit %d, %q; want %d", code, text, 0)
	}
	put("timeout soon\n")
	if code, _, text := do("masters"); code != 2 || !strings.Contains(text, config+":1") {
		t.Errorf("bad value: got exit %d, %q; want exit %d and output that contains %q", code, text, 2, config+":1")
	}
}
