package release_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/release"
)

func TestComparisons(t *testing.T) {
	redis := func(version string) release.Release { return release.Release{Redis: version} }
	valkey := func(version string) release.Release { return release.Release{Redis: "7.2.4", Valkey: version} }
	for _, c := range []struct {
		replica, master    release.Release
		older, hasCommands bool
	}{
		{redis("6.0.16"), redis("7.0.15"), true, false},
		{redis("7.0.15"), redis("7.2.0"), true, false},
		{redis("7.0.1"), redis("7.0.15"), false, true},
		{redis("8.10.0"), redis("8.2.0"), false, true},
		{redis("7.2.4"), valkey("7.2.5"), true, true},
		{redis("7.2.4"), valkey("8.1.0"), true, false},
		{redis("8.0.2"), valkey("8.1.0"), false, false},
		{valkey("9.1.0"), redis("7.2.9"), false, true},
		{valkey("9.1.0"), redis("7.4.0"), true, false},
		{valkey("8.1.0"), valkey("9.1.0"), true, false},
		{valkey("9.1.0"), valkey("9.1.3"), false, true},
		{redis(""), redis("7.0.15"), false, true},
		{redis("6.0.16"), redis(""), false, true},
	} {
		older, hasCommands := c.replica.IsOlderThan(c.master), c.replica.HasCommandsOf(c.master)
		if older != c.older || hasCommands != c.hasCommands {
			t.Errorf("%s under %s: older is %v, and has its commands is %v", c.replica, c.master, older, hasCommands)
		}
	}
}
