package text

import (
	"os/exec"
	"strings"
	"testing"
)

func TestQuotedArgsRoundTripThroughShell(t *testing.T) {
	words := []string{"", "$(echo x)", "`echo x`", "it's", "''", "[::1]:6379", "{a,b}", "a b", "캐시", "\xff", "$HOME"}
	for c := rune(1); c < 128; c++ {
		words = append(words, string(c), "a"+string(c)+"b")
	}
	sh := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\0' `+Args(words[0], words[1:]...))
	sh.Dir = t.TempDir()
	got, err := sh.CombinedOutput()
	if want := strings.Join(words, "\x00") + "\x00"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestArgsProtectsNamesFromShellAndFlagParsing(t *testing.T) {
	for name, want := range map[string]string{
		"cache": "cache --to 10.0.0.1:1", "a*": "'a*' --to 10.0.0.1:1", "--all": "--to 10.0.0.1:1 -- --all",
	} {
		if got := Args(name, "--to", "10.0.0.1:1"); got != want {
			t.Errorf("got %s; want %s", got, want)
		}
	}
}

func TestJoinFirstFewListsThreeItemsAndCountsTheRest(t *testing.T) {
	for items, want := range map[string]string{"": "", "a": "a", "a b c": "a, b, c", "a b c d": "a, b, c and 1 more"} {
		if got := JoinFirstFew(strings.Fields(items), ", "); got != want {
			t.Errorf("got %q; want %q", got, want)
		}
	}
}

func TestArgsKeepsTheOrderOfPositionalArguments(t *testing.T) {
	if got, want := Args("-m", "a.rdb", "--to", "h:1"), "--to h:1 -- -m a.rdb"; got != want {
		t.Errorf("got %s; want %s", got, want)
	}
}
