package doctor

import "testing"

// An ordinary hang can leave a file, and the alert rules page for every problem.
func TestLostWritesFileIsOnlyAWarning(t *testing.T) {
	disk := Disk{Dir: "/d", Size: 1 << 40, Free: 1 << 40}
	found := CheckFiles("b", Files{Disk: disk, LostWrites: []string{"/m.resp"}}, now)
	if len(found) != 1 || found[0].Severity != Warning || found[0].ClientsFailing || found[0].Unhealthy {
		t.Errorf("got %+v; want one warning", found)
	}
}
