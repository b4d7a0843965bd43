package release_test

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/release"
)

func TestCompareRedisAndValkeyReleases(t *testing.T) {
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
			t.Errorf("replica %s, master %s: unexpected IsOlderThan %v or HasCommandsOf %v",
				c.replica, c.master, older, hasCommands)
		}
	}
}

func TestRDBCompatibilityDependsOnFormatAndRelease(t *testing.T) {
	redis := func(version string) release.Release { return release.Release{Redis: version} }
	valkey := func(version string) release.Release { return release.Release{Redis: "7.2.4", Valkey: version} }
	for _, c := range []struct {
		reader, writer release.Release
		format         int
		want           bool
	}{
		{redis("7.0.15"), redis("6.0.16"), 9, true},
		{redis("6.0.16"), redis("7.0.15"), 10, false},
		{redis("7.4.0"), redis("8.0.2"), 12, true},
		{redis("8.0.2"), redis("8.8.0"), 14, false},
		{redis("9.0.0"), redis("9.0.1"), 20, true},
		{redis("8.0.2"), valkey("8.1.1"), 11, true},
		{redis("8.8.0"), valkey("9.1.2"), 80, false},
		{valkey("9.1.2"), valkey("9.1.0"), 80, true},
		{valkey("8.1.1"), valkey("9.1.0"), 80, false},
		{valkey("9.1.2"), redis("7.0.15"), 10, true},
		{valkey("9.1.2"), redis("8.0.2"), 12, false},
		{redis("7.0.15"), release.Release{}, 10, true},
		{release.Release{}, redis("6.0.16"), 9, false},
	} {
		if got := c.reader.LoadsRDB(c.format, c.writer); got != c.want {
			t.Errorf("%s loads format %d of %s: got %t, want %t", c.reader, c.format, c.writer, got, c.want)
		}
	}
}

func TestWritePauseIsUnsupportedOnOldRedisVersions(t *testing.T) {
	for version, want := range map[string]bool{
		"2.8.24": false, "5.0.14": false, "6.0.16": false, "6.2.0": true, "6.10.1": true, "7.0.15": true, "9.0.0": true,
		"255.255.255": true, "odd": true,
	} {
		if got := (release.Release{Redis: version}).CanPauseWrites(); got != want {
			t.Errorf("%s: got %t; want %v", version, got, want)
		}
	}
}

func TestRDBFormatsDivergeWithRedis74AndValkey9(t *testing.T) {
	redis := func(version string) release.Release { return release.Release{Redis: version} }
	valkey := func(version string) release.Release { return release.Release{Redis: "7.2.4", Valkey: version} }
	for _, c := range []struct {
		reader, writer release.Release
		want           bool
	}{
		{valkey("9.1.2"), redis("7.4.0"), true},
		{valkey("8.1.1"), redis("8.10.0"), true},
		{redis("8.8.0"), valkey("9.0.0"), true},
		{valkey("8.1.1"), redis("7.2.9"), false},
		{redis("7.0.15"), valkey("8.1.1"), false},
		{valkey("8.1.1"), valkey("9.1.2"), false},
		{redis("7.0.15"), redis("8.0.2"), false},
		{release.Release{}, valkey("9.1.2"), false},
		{valkey("9.1.2"), release.Release{}, false},
	} {
		if got := c.reader.IsIncompatibleWith(c.writer); got != c.want {
			t.Errorf("%s reads a file of %s: got incompatible %t, want %t", c.reader, c.writer, got, c.want)
		}
	}
}
