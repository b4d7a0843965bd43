package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/docs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const (
	zonesGuide       = "../../docs/guides/zones.md"
	dataCentresGuide = "../../docs/guides/two-data-centres.md"
)

// guideNetworks has the network of each zone. The guides use 10.0 in place of 127.0.
var guideNetworks = map[string]string{
	"east": "127.0.1.", "west": "127.0.2.", "north": "127.0.3.", "witness": "127.0.4.",
}

// guideLab is the group mymaster, on hosts that correspond to those of the guides.
type guideLab struct{ *group }

// newGuideLab starts nodes and servers in the given zones, and labels them as the guide does. No
// server shares a host with a node, so only the zone map gives it a zone.
func newGuideLab(t *testing.T, nodeZones, serverZones []string) guideLab {
	t.Helper()
	tier.Extended(t)
	labels := docs.CodeBlocks(t, zonesGuide, "Label nodes and instances", 2)
	l := newEmptyLab(t)
	var err error
	l.Cluster, err = l.stage.NewCluster(len(nodeZones),
		launcher.ClusterOptions{Binary: paths.node, Hosts: guideHosts(nodeZones, 1)})
	l.must(err)
	for i, zone := range nodeZones {
		l.must(l.Nodes[i].AppendConfig(strings.Replace(labels[0], "east", zone, 1)))
	}
	l.must(l.Start(t.Context()))
	l.waitFormed()

	s := guideLab{l.emptyGroup("mymaster")}
	for i, host := range guideHosts(serverZones, 11) {
		o := launcher.RedisOptions{Host: host, Config: []string{"appendonly yes"}}
		if i > 0 {
			o.ReplicaOf = s.Servers[0].At
		}
		s.add(o)
	}
	s.writeEverywhere(s.Servers[0], "first")
	s.monitor(l.Nodes[0], groupOptions{downAfter: 2 * downAfter})
	s.waitSettled(s.Servers[0])
	s.run(labels[1])
	return s
}

// guideHosts returns a host in each of the zones. The hosts of a zone are numbered from first.
func guideHosts(zones []string, first int) (hosts []string) {
	used := map[string]int{}
	for _, zone := range zones {
		hosts = append(hosts, fmt.Sprint(guideNetworks[zone], first+used[zone]))
		used[zone]++
	}
	return hosts
}

// run runs a code block with the lab's addresses. Every command must succeed, and the output must
// contain the given words.
func (s guideLab) run(block string, words ...string) {
	s.t.Helper()
	block = strings.ReplaceAll(block, " 10.0.", " 127.0.")
	for _, v := range s.Servers {
		host, _, _ := strings.Cut(v.At, ":")
		block = strings.ReplaceAll(block, host+":6379", v.At)
	}
	path := strings.Join([]string{filepath.Dir(paths.node), filepath.Dir(paths.ctl), os.Getenv("PATH")}, ":")
	done := s.startProgram("env", "PATH="+path, "SENTINELCTL_ENDPOINTS="+strings.Join(s.GRPCAddrs(), ","),
		"sh", "-ec", block).expectExit(0, words...)
	s.t.Logf("%s\n%s%s", block, &done.stdout, &done.stderr)
}

// runOn runs a code block with the files of a node. The lab stands in for systemctl and sudo.
func (s guideLab) runOn(n *node, block string) {
	s.t.Helper()
	localize := strings.NewReplacer("sudo -u sentineld ", "",
		"/etc/sentineld/sentineld.conf", n.ConfigPath(), "/var/lib/sentineld", dataDir(n))
	for line := range strings.Lines(strings.TrimSpace(block)) {
		switch line = strings.TrimSpace(line); {
		case line == "systemctl stop sentineld":
			s.must(n.Stop())
		case line == "systemctl start sentineld":
			s.must(os.MkdirAll(dataDir(n), 0o700)) // The unit has StateDirectory.
			s.must(n.Start(s.t.Context()))
		case strings.Contains(line, "/var/lib/sentineld"):
			s.run(localize.Replace(line))
		default:
			s.t.Fatalf("the test cannot confine %q to the lab", line)
		}
	}
}

// writeEverywhere sets a key on the master, and waits until all running servers have it.
func (s guideLab) writeEverywhere(master *server, key string) {
	s.t.Helper()
	s.must(master.Client.Set(s.t.Context(), key, "value", 0).Err())
	s.waitKey(key)
}

func (s guideLab) waitKey(key string) {
	s.t.Helper()
	for _, v := range s.Group.Running() {
		s.eventually(v.At+" has the key "+key, waitLimit, func(ctx context.Context) error {
			return v.Client.Get(ctx, key).Err()
		})
	}
}

// waitMasterIn waits until another server has replaced former, and checks that it is in the zone.
func (s guideLab) waitMasterIn(zone string, former *server) *server {
	s.t.Helper()
	master := s.waitNewMaster(former)
	if !strings.HasPrefix(master.At, guideNetworks[zone]) {
		s.t.Fatalf("the master is %s; want one in zone %s", master.At, zone)
	}
	s.waitSettled(master)
	return master
}

// loseEast kills the first two nodes and the first two servers.
func (s guideLab) loseEast() {
	s.t.Helper()
	s.must(launcher.KillAll(s.Nodes[0].Process, s.Nodes[1].Process, s.Servers[0].Process, s.Servers[1].Process))
}

// TestCommandsInZonesGuideWork runs every command of the guide to availability zones.
func TestCommandsInZonesGuideWork(t *testing.T) {
	zones := []string{"east", "west", "north"}
	s := newGuideLab(t, zones, zones)
	east, west := s.Servers[0], s.Servers[1]
	s.run(docs.CodeBlocks(t, zonesGuide, "Run in three zones", 1)[0], "fails over to")

	failback := docs.CodeBlocks(t, zonesGuide, "Set a home zone and fail back", 3)
	s.run(failback[0])
	s.run(failback[1])
	s.waitSettled(west)
	s.run("sentinelctl set mymaster failback-after-milliseconds=1000") // The guide's value is five minutes.
	s.run("sentinelctl status", "suspended")
	s.run(failback[2])
	s.waitSettled(east)

	drain := docs.CodeBlocks(t, zonesGuide, "Take a zone out of service", 2)
	s.run(drain[0])
	s.waitNewMaster(east)
	s.run(drain[1])
	s.waitSettled(east)

	manual := docs.CodeBlocks(t, zonesGuide, "Choose automatic or manual failover across zones", 2)
	s.run(manual[0])
	s.must(launcher.KillAll(s.Nodes[0].Process, east.Process))
	s.eventually("status reports the cost of a promotion", waitLimit, func(context.Context) error {
		status := s.start("status")
		_ = status.Wait() // The exit code is not 0 while the master is down.
		if text := strings.Join(strings.Fields(status.stdout.String()), " "); !strings.Contains(text, "would lose") {
			return fmt.Errorf("it prints %s", &status.stdout)
		}
		return nil
	})
	s.run(manual[1])
	s.waitSettled(west)
	s.waitKey("first")
}

// TestWitnessSetupFromGuideSurvivesLossOfMasterSite sets up two data centres with a witness, and loses the
// master's site.
func TestWitnessSetupFromGuideSurvivesLossOfMasterSite(t *testing.T) {
	zones := []string{"east", "east", "west", "west", "witness"}
	s := newGuideLab(t, zones, zones[:4])
	s.run(docs.CodeBlocks(t, dataCentresGuide, "Two data centres with a witness", 1)[0], "fails over to", "stays at")
	s.loseEast()
	s.waitMasterIn("west", s.Servers[0])
	s.waitKey("first")
}

// TestSiteRecoveryGuideRecoversInOtherSiteAndFailsBack loses the main one of two data centres, recovers in
// the other, and returns.
func TestSiteRecoveryGuideRecoversInOtherSiteAndFailsBack(t *testing.T) {
	tier.LongOnly(t)
	t.Parallel()
	t.Run("same data", func(t *testing.T) { recoverSiteAndReturn(t, false) })
	t.Run("diverged data", func(t *testing.T) { recoverSiteAndReturn(t, true) })
}

// writeUnreplicated disconnects the replicas until the master restarts, and writes enough keys for a
// quarantine.
func (s guideLab) writeUnreplicated(master *server) {
	s.t.Helper()
	ctx := s.t.Context()
	s.must(master.Client.Do(ctx, "ACL", "SETUSER", "default", "-psync", "-sync").Err())
	s.must(master.Client.ClientKillByFilter(ctx, "TYPE", "replica").Err())
	var pairs []any
	for i := range quarantinedKeys - 1 { // newGuideLab has written one
		pairs = append(pairs, fmt.Sprint("east:", i), i)
	}
	s.must(master.Client.MSet(ctx, pairs...).Err())
}

func recoverSiteAndReturn(t *testing.T, diverged bool) {
	t.Helper()
	zones := []string{"east", "east", "west", "west"}
	s := newGuideLab(t, zones[:3], zones)
	eastNodes, westNode := s.Nodes[:2], s.Nodes[2]
	s.run(docs.CodeBlocks(t, dataCentresGuide, "Two data centres without a witness", 1)[0])
	s.start("explain", "--without-zone", "west").expectExit(0)
	s.start("explain", "--without-zone", "east").expectExit(5, "no Raft majority")
	former := s.Servers[0]
	if diverged {
		s.writeUnreplicated(former)
	}
	s.loseEast()

	recovery := docs.CodeBlocks(t, dataCentresGuide, "Recover from the loss of the main site", 2)
	s.runOn(westNode, recovery[0])
	s.run(recovery[1])
	interim := s.waitMasterIn("west", former)
	s.writeEverywhere(interim, "written in west")

	back := docs.CodeBlocks(t, dataCentresGuide, "Return to the main site", 4)
	for _, n := range eastNodes {
		s.runOn(n, back[0])
	}
	s.must(s.Group.Start(t.Context()))
	for _, n := range eastNodes {
		s.runOn(n, back[1])
	}
	s.waitFormed()
	s.run(back[2])
	if diverged {
		s.waitQuarantined(former)
		s.start("lost-writes", "copy", s.Name, former.At, "--yes").expectExit(0)
		s.waitSettled(interim)
		s.waitKey("east:0")
	} else {
		// The recovered node's checkpoint shows that the old master's AOF has no further write.
		s.waitSettled(interim)
	}
	s.run(back[3])
	s.waitMasterIn("east", interim)
	s.waitKey("first")
	s.waitKey("written in west")
}
