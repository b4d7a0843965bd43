package text

import (
	"testing"
	"time"
)

func TestDurationsAcceptDays(t *testing.T) {
	for input, hours := range map[string]time.Duration{
		"7d": 168, "010d": 240, "1.5d": 36, "1d2h": 26, "-1d2h": -26, "120m": 2, "0": 0,
	} {
		if got, err := ParseDuration(input); err != nil || got != hours*time.Hour {
			t.Errorf("%s: got %v, %v; want %v", input, got, err, hours*time.Hour)
		}
	}
	for _, input := range []string{"", "7", "d", "7days", "1d2", "1d-2h", "1.2.3d", "999999d"} {
		if got, err := ParseDuration(input); err == nil {
			t.Errorf("%q: got %v; want an error", input, got)
		}
	}
}

func TestStrayTextInPasswords(t *testing.T) {
	for password, want := range map[string]string{
		"two words": "", "pässword": "", "a ": "a trailing space", " a": "a leading space", "a\t": "a tab",
		"\na": "more than one line", "a\nb": "more than one line",
		"a\u00a0": "an invisible character (U+00A0)", "a\u200bb": "an invisible character (U+200B)",
	} {
		if got := StrayText(password); got != want {
			t.Errorf("%q: got %q; want %q", password, got, want)
		}
	}
}
