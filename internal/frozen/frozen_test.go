package frozen_test

import (
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
)

// TestReleasesCanParseWhatIsWritten repeats the checks of v0.13.0 literally. If it fails, restore
// the sentence.
func TestReleasesCanParseWhatIsWritten(t *testing.T) {
	kept := frozen.KeptWrites([]string{"3 commands in /data/m-1.resp", frozen.DatabaseUnknown(2)})
	for _, c := range []struct {
		written string
		check   func(s, part string) bool
		part    string
	}{
		{frozen.ReplacementReason("down", 1, "failed"), strings.HasPrefix, "down; replaces epoch "},
		{frozen.RoleChange("slave"), strings.HasSuffix, " slave"},
		{kept, strings.Contains, "/m-1.resp;"},
		{kept, strings.Contains, "the database of the first"},
	} {
		if !c.check(c.written, c.part) {
			t.Errorf("v0.13.0 does not find %q in %q", c.part, c.written)
		}
	}
}

// TestResponsesOfAReleaseAreRecognised uses the wording of v0.13.0. The tests of raftfsm cover the
// state.
func TestResponsesOfAReleaseAreRecognised(t *testing.T) {
	const kept = "3 commands, 90 bytes, on n1 in /data/m-1.resp"
	if !frozen.KeptWritesName(kept, "m-1.resp") || frozen.KeptWritesName(kept, "1.resp") {
		t.Errorf("%q must match its own file and no other", kept)
	}
	if frozen.HasDatabaseUnknown(kept) ||
		!frozen.HasDatabaseUnknown(kept+"; the database of the first 2 is not known") {
		t.Error("an unknown database is not recognised")
	}
}

// TestReleasedTextsAreUnchanged keeps a second copy of the texts of v0.13.0, so that they cannot be reworded
// by accident.
func TestReleasedTextsAreUnchanged(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{frozen.AwaitCommand, "%s lacks the writes of the last %v, and is promoted by order alone"},
		{frozen.AwaitDeadline, "%s lacks the writes of the last %v, and is promoted at %s"},
		{frozen.SecondAddress, "is another address of an instance of this set"},
		{frozen.GroupFull, "is not taken in: the set has %d instances, and no replica is down"},
		{frozen.MadeRoom, "makes room for %s: it has been down longest"},
		{
			frozen.SharedInstance,
			"%s is an instance of master %s too, under another address; remove one of the two masters or forget the replica",
		},
		{frozen.RestoredMidway, "a backup that was taken in its midst was restored"},
		{frozen.NoState, "this node has no state yet"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
