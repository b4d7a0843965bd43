package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestZoneLabels follows the zones of a group through all three sources, apply, the death of the
// master and a restore. Only Valkey reports a zone, so "make test-servers" covers that source.
func TestZoneLabels(t *testing.T) {
	tier.Extended(t)
	l := newLab(t, "zone north")
	s := l.newServers("zoned", groupOptions{replicas: 1})
	master := s.Servers[0]
	s.add(launcher.RedisOptions{Name: "zoned-far", Host: "127.0.0.2", ReplicaOf: master.At})
	ownZone := "reported"
	if err := master.Client.ConfigSet(t.Context(), "availability-zone", ownZone).Err(); err != nil {
		t.Logf("this server cannot report a zone: %v", err)
		ownZone = "north"
	}
	s.monitor(l.Nodes[0], groupOptions{})
	s.waitSettled(master)
	s.waitZoneLabels(ownZone, "north", "")
	l.wantCtlWords(0, "(none) - 0 1", "zone", "list")
	l.wantCtlWords(0, "n1 north", "nodes")
	l.wantCtlWords(2, "none is known for 127.0.0.2", "set", s.Name, "cross-zone-failover=manual")
	l.wantCtlWords(0, "would have 1 master and 2 replicas", "zone", "set", "east", "127.0.0.0/8", "--dry-run")
	s.waitZoneLabels(ownZone, "north", "")

	s.checkAppliedZones()
	l.wantCtlWords(0, master.At+" east", "masters")
	l.wantCtlWords(0, s.Servers[2].At+" west", "replicas", s.Name)
	l.must(l.client(l.Nodes[0].Addr(), "").Do(t.Context(),
		"SENTINEL", "SET", s.Name, "home-zone", "east", "failback-after-milliseconds", "60000").Err())
	backup := filepath.Join(t.TempDir(), "backup")
	l.ctl(l.Nodes[0], 0, "backup", backup)
	l.wantCtlWords(0, "zone east 127.0.0.1 zone west 127.0.0.2", "inspect", backup)

	l.ctl(l.Nodes[0], 0, "pause", s.Name)
	l.must(master.Kill())
	l.must(l.Nodes[0].Restart(t.Context())) // The node forgets what it has observed.
	l.waitFormed()
	l.wantCtlWords(0, "zone east (from the zone map)", "master", s.Name)
	l.wantCtlWords(0, "drops 127.0.0.1 from zone east", "zone", "set", "east", "*.east.example")
	l.wantCtlWords(0, s.Servers[2].At+" (zoned) without a zone", "zone", "remove", "west")
	l.wantCtlWords(0, "nothing was changed", "zone", "remove", "west")
	s.waitZoneLabels(ownZone, "north", "")

	l.wantCtlWords(0, "east (127.0.0.1), west (127.0.0.2)", "restore", backup, "--replace", "--yes")
	s.waitZoneLabels("east", "east", "west")
	l.wantCtlWords(0, "home-zone east failback-after-milliseconds 60000 cross-zone-failover manual", "master", s.Name)
}

// checkAppliedZones applies files that have both a zone map and cross-zone-failover manual. In the end,
// 127.0.0.1 is in the zone east and 127.0.0.2 in west.
func (s *group) checkAppliedZones() {
	file := filepath.Join(s.t.TempDir(), "zones.conf")
	write := func(zones ...string) {
		text := fmt.Sprintf("sentinel monitor %[1]s 127.0.0.1 %d 2\nsentinel cross-zone-failover %[1]s manual\n",
			s.Name, s.Servers[0].Port())
		for _, zone := range zones {
			text += "sentinel zone " + zone + "\n"
		}
		s.must(os.WriteFile(file, []byte(text), 0o600))
	}
	write("west 127.0.0.1")
	s.wantCtlWords(5, "would fail: zoned", "apply", file, "--dry-run")

	// The second file swaps the patterns of the two zones.
	for _, zones := range [][2]string{{"west", "east"}, {"east", "west"}} {
		write(zones[0]+" 127.0.0.1", zones[1]+" 127.0.0.2")
		s.wantCtlWords(5, "the dry run found no errors", "apply", file, "--dry-run")
		s.wantCtlWords(0, "(zone east) - set patterns", "apply", file)
		s.wantCtlWords(0, "(zone east) - same", "apply", file, "--dry-run")
		s.waitZoneLabels(zones[0], zones[0], zones[1])
	}

	write("east 127.0.0.3", "south 127.0.0.2")
	s.wantCtlWords(4, "already belongs to zone west", "apply", file)
	s.waitZoneLabels("east", "east", "west")
}

// waitZoneLabels waits until the first node reports these zones for the group's servers.
func (s *group) waitZoneLabels(want ...string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("the zones are %q", want), waitLimit, func(ctx context.Context) error {
		m, err := s.Nodes[0].Master(ctx, s.Name)
		if err != nil {
			return err
		}
		var got []string
		for _, v := range s.Servers {
			got = append(got, v.In(m).GetZone())
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("they are %q", got)
		}
		return nil
	})
}

// wantCtlWords runs sentinelctl, and checks its exit code and that its output contains the words with
// any spacing.
func (l *testLab) wantCtlWords(code int, words string, args ...string) {
	l.t.Helper()
	out := l.ctl(l.Nodes[0], code, args...)
	l.t.Logf("sentinelctl %v\n%s", args, out)
	if !strings.Contains(strings.Join(strings.Fields(out), " "), words) {
		l.t.Errorf("sentinelctl %v did not print %q", args, words)
	}
}
