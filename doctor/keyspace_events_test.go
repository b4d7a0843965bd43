package doctor

import "testing"

func TestOnlyMissingKeyspaceEventsCount(t *testing.T) {
	for _, tt := range []struct {
		replica, master string
		want            bool
	}{
		{"", "AKE", true},
		{"xE", "AE", true},
		{"AKE", "AKEm", true},
		{"AKE", "xE", false},
		{"Ex", "xE", false},
		{"AKE", "", false},
		{"", "x", false},
	} {
		if got := missesKeyspaceEvents(tt.replica, tt.master); got != tt.want {
			t.Errorf("replica %q, master %q: got %t, want %t", tt.replica, tt.master, got, tt.want)
		}
	}
}
