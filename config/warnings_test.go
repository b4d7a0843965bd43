package config

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestWarnsIfBootstrapExpectExceedsPeers(t *testing.T) {
	for text, want := range map[string]string{
		"cluster-peers 127.0.0.1 [::1]:5\nbootstrap-expect 3": "[a.conf:2: bootstrap-expect 3 is more than the 2 cluster-peers, so no cluster can form; cluster-peers must list all nodes, including this one]",
		"cluster-peers 127.0.0.1 [::1]:5\nbootstrap-expect 2": "[]",
		"cluster-peers localhost\nbootstrap-expect 3":         "[]", // a name may have several addresses
	} {
		if _, warnings := mustParse(t, input(text)); fmt.Sprint(warnings) != want {
			t.Errorf("%q: got %s; want %s", text, fmt.Sprint(warnings), want)
		}
	}
}

// TestSingleDNSNameForPeersCausesNoWarning checks that a headless Kubernetes Service causes no quorum warning.
func TestSingleDNSNameForPeersCausesNoWarning(t *testing.T) {
	if _, warnings := mustParse(t,
		input("cluster-peers localhost\nbootstrap-expect 3\nsentinel monitor m h 1 2")); len(warnings) > 0 {
		t.Errorf("got %v; want no warning", warnings)
	}
}

func TestWarnsAboutIgnoredDuplicateAndImpossibleSettings(t *testing.T) {
	_, warnings := mustParse(
		t,
		input(
			"daemonize yes\nsentinel myid abc\ncluster-peers localhost:1\nbootstrap-expect 1\nsentinel monitor m h 1 2\n"+
				"sentinel auth-pass m a\nsentinel auth-pass m b\nsentinel rename-command m a b\nsentinel rename-command m c d",
		),
	)
	want := []string{
		"a.conf:1: daemonize does not apply to sentineld and is ignored: run sentineld in the foreground, under a service manager",
		"a.conf:2: sentinel myid does not apply to sentineld and is ignored: the ID is derived from node-id",
		"a.conf:5: sentinel monitor m: quorum 2 is more than the 1 cluster-peers, so automatic failover is impossible",
		"a.conf:7: sentinel auth-pass m is set more than once; this value overrides the one at a.conf:6",
	}
	got := make([]string, len(warnings))
	for i, w := range warnings {
		got[i] = w.String()
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestWarnsIfProtectedModeRefusesClients checks the protected mode warning for non-loopback binds, and
// that the manual's example for several hosts admits clients.
func TestWarnsIfProtectedModeRefusesClients(t *testing.T) {
	const refused = "clients on other hosts are refused because protected-mode is yes and the default user has no password"
	for text, want := range map[string]bool{
		"bind *": true, "bind * -::*": true, "bind 10.0.0.1": true, "": false, "bind *\nprotected-mode no": false,
		"bind *\nrequirepass door": false,
	} {
		_, warnings := mustParse(t, input(text))
		if got := len(warnings) == 1 && strings.Contains(warnings[0].Text, refused); got != want || len(warnings) > 1 {
			t.Errorf("%q: got warnings %v, %v; want %v", text, warnings, got, want)
		}
	}
	text, err := os.ReadFile("../docs/guides/install.md")
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile("(?s)```\n([^`]*\ncluster-peers [^`]*)```").FindSubmatch(text)
	if shown == nil {
		t.Fatal("the install guide shows no configuration for several hosts")
	}
	// The guide appends the lines to the packaged file, which sets dir.
	if _, warnings := mustParse(t, input("dir /var/lib/sentineld\n"+string(shown[1]))); len(warnings) > 0 {
		t.Errorf("the install guide's configuration causes %v; want no warning", warnings)
	}
}
