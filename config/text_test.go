package config

import (
	"encoding/binary"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"
)

// TestFileEncodingsAndLineEndings checks that an editor's changes to encoding and line endings either have no effect
// or are reported.
func TestFileEncodingsAndLineEndings(t *testing.T) {
	const more = "\ncluster-peers localhost:1 localhost:2 localhost:3\nbootstrap-expect 3\ndir /var/lib/sentineld\ncluster-secret-file s\n"
	utf16As := func(order binary.AppendByteOrder, mark string) func(string) string {
		return func(s string) string {
			out := []byte(mark)
			for _, unit := range utf16.Encode([]rune(s)) {
				out = order.AppendUint16(out, unit)
			}
			return string(out)
		}
	}
	for _, name := range []string{"rewritten.conf", "failed-over.conf", "valkey.conf", "valkey-9.1.conf"} {
		text, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		want, wantWarnings := mustParse(t, input(string(text)+more))
		for _, tt := range []struct {
			how   string
			save  func(string) string
			fault string // Empty if the file is accepted.
		}{
			{"CRLF line endings", func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") }, ""},
			{"CR line endings", func(s string) string { return strings.ReplaceAll(s, "\n", "\r") }, ""},
			{"extra whitespace", func(s string) string {
				return strings.NewReplacer(" ", " \t ", "\n", " \t\n").Replace(s)
			}, ""},
			{"upper-case directives and options", func(s string) string {
				return regexp.MustCompile(`(?m)^(sentinel +)?[a-z-]+`).ReplaceAllStringFunc(s, strings.ToUpper)
			}, ""},
			{"a comment in Windows-1252", func(s string) string {
				return strings.TrimSuffix(s, "\n") + "\n# caf\xe9 \x93prod\x94\xa0\n"
			}, ""},
			{"a non-breaking space", func(s string) string {
				return "port\u00a026379\n" + s
			}, "a.conf:1: the line contains a non-breaking space"},
			{"the same in Windows-1252", func(s string) string {
				return "port\xa026379\n" + s
			}, "a.conf:1: the line contains a non-breaking space"},
			{"typographic quotes", func(s string) string {
				return "logfile “”\n" + s
			}, "a.conf:1: the line contains the typographic quote “"},
			{"the same in Windows-1252", func(s string) string {
				return "logfile \x93\x94\n" + s
			}, "a.conf:1: the line has a value that starts with a typographic quote"},
			{"UTF-16", utf16As(binary.LittleEndian, "\xff\xfe"), "a.conf: the file is UTF-16 text; save it as UTF-8"},
			{
				"UTF-16, big-endian", utf16As(binary.BigEndian, "\xfe\xff"),
				"a.conf: the file is UTF-16 text; save it as UTF-8",
			},
			{
				"UTF-16 without a byte order mark", utf16As(binary.LittleEndian, ""),
				"a.conf: the file contains NUL bytes, so it is compressed, UTF-16 or corrupt; save it as UTF-8",
			},
		} {
			got, warnings, err := Parse(input(tt.save(string(text) + more)))
			if tt.fault != "" {
				if err == nil || !strings.HasPrefix(err.Error(), tt.fault) {
					t.Errorf("%s, %s: got %v, want %q", name, tt.how, err, tt.fault)
				}
				continue
			}
			if err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(warnings, wantWarnings) {
				t.Errorf("%s, %s: got %+v, %v, %v; want %+v, %v", name, tt.how, got, warnings, err, want, wantWarnings)
			}
		}
	}
}

// TestStateDirectoryOverridesUnsafeDir checks that STATE_DIRECTORY overrides the "dir /tmp" of a stock
// sentinel.conf, but not a safe dir.
func TestStateDirectoryOverridesUnsafeDir(t *testing.T) {
	for _, tt := range []struct {
		text, env, want, warning string
	}{
		{
			"dir /tmp", "STATE_DIRECTORY=/var/lib/sentineld:/x", "/var/lib/sentineld",
			"a.conf:1: dir /tmp is not safe for the node's state; using /var/lib/sentineld from STATE_DIRECTORY instead",
		},
		{"dir /srv/state", "STATE_DIRECTORY=/var/lib/sentineld", "/srv/state", ""},
		{"", "STATE_DIRECTORY=/var/lib/sentineld", "/var/lib/sentineld", ""},
	} {
		in := input(tt.text)
		in.Env = []string{tt.env}
		c, warnings := mustParse(t, in)
		warning := ""
		if len(warnings) > 0 {
			warning = warnings[0].String()
		}
		if c.Dir != tt.want || warning != tt.warning {
			t.Errorf("%q with %s: got dir %s and %q, want %s and %q", tt.text, tt.env, c.Dir, warning,
				tt.want, tt.warning)
		}
	}
}

// TestIgnoredLinesCauseOneWarningPerKind checks that the hundreds of ignored lines in a Redis server's file cause
// one warning per kind.
func TestIgnoredLinesCauseOneWarningPerKind(t *testing.T) {
	_, warnings := mustParse(t,
		input(
			"daemonize yes\nhz 10\npidfile /x\nmaxmemory 1\nhz 20\nsentinel known-replica m h 1\nsentinel known-replica m h 2",
		))
	want := []string{
		"a.conf:1: daemonize, pidfile do not apply to sentineld and are ignored: run sentineld in the foreground, under a service manager",
		"a.conf:2: hz, maxmemory do not apply to sentineld and are ignored: sentineld is not a Redis server",
		"a.conf:6: sentinel known-replica does not apply to sentineld and is ignored: expected NAME HOST PORT for a monitored master, with at most 200 replicas per master",
	}
	for i, w := range warnings {
		if i >= len(want) || w.String() != want[i] || !w.Ignored {
			t.Errorf("got %v; want %q", warnings, want)
			break
		}
	}
	if len(warnings) != len(want) {
		t.Errorf("got %d warnings, want %d: %v", len(warnings), len(want), warnings)
	}
}

func TestLineLengthIsLimited(t *testing.T) {
	longest := strings.Repeat("#", maxLine-1) + "\n"
	if _, err := NormalizeText(longest + longest); err != nil {
		t.Errorf("lines of 64 KiB: got %v; want no error", err)
	}
	if _, err := NormalizeText(longest + "#" + longest); err == nil || !strings.Contains(err.Error(), "(line 2)") {
		t.Errorf("got %v; want an error about line 2", err)
	}
}
