package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/top"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// waitIncident waits until the first screens of status, doctor and top have the phrases, and the whole
// output of status fits one screen.
func (s *group) waitIncident(phrases ...string) {
	s.t.Helper()
	s.waitFirstScreen("status", append([]string{" leader ", " masters "}, phrases...)...)
	s.waitFirstScreen("doctor", phrases...)
	s.eventually("the first screen of top", waitLimit, func(ctx context.Context) error {
		status, err := s.Cluster.Running()[0].Cluster.GetStatus(ctx, &sentinelv1.GetStatusRequest{})
		if err != nil {
			return err
		}
		model := top.NewModel("")
		model.Apply(top.Update{Poll: &top.PollResult{Status: status}})
		for _, phrase := range phrases {
			if !strings.Contains(unwrapped(model.View()), phrase) {
				return fmt.Errorf("%q is missing in\n%s", phrase, model.View())
			}
		}
		return nil
	})
}

// newPairs starts groups with one replica each, named prefix0, prefix1 and so on.
func (l *testLab) newPairs(prefix string, n int, o groupOptions) (all []*group) {
	l.t.Helper()
	o.replicas, o.config = 1, append(o.config, "save 3600 1")
	for i := range n {
		all = append(all, l.newGroup(fmt.Sprint(prefix, i), o))
	}
	return all
}

func TestUnreachableHostIsOneIncident(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, _ := newHosts(t, 0)
	s := l.newPairs("cache", 3, groupOptions{masterHost: nodes[2], replicaHost: nodes[0]})[0]
	l.newPairs("queue", 2, groupOptions{masterHost: nodes[1], replicaHost: nodes[2]})
	l.must(net.CutOff(nodes[2], nodes[0], nodes[1]))
	s.waitIncident("Clients are served. 1 incident needs attention",
		"host "+nodes[2]+" is unreachable, with node "+l.Nodes[2].Name()+" and 5 instances",
		"3 masters were failed over", "5 masters have no replica to promote", "sentinelctl instances --host "+nodes[2])
	if flat := s.terminalOutput("doctor --flat"); strings.Count(flat, "no_promotable") != 5 {
		t.Error("doctor --flat does not list no_promotable for each of the 5 masters")
	}

	out := l.ctl(l.Nodes[2], 0, "status")
	if !strings.Contains(out, "may be failing") || !strings.Contains(out, "may itself be disconnected") {
		t.Errorf("the partitioned node blames the other hosts:\n%s", out)
	}

	l.must(net.Heal())
	s.waitFirstScreen("status", "No problems found")
}

func TestUnreachableZoneIsOneIncident(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, east := newHosts(t, 2)
	s := l.newPairs("cache", 2, groupOptions{masterHost: east[0], replicaHost: nodes[0]})[0]
	l.newPairs("queue", 1, groupOptions{masterHost: east[0], replicaHost: east[1]})
	s.sentinelctl("zone", "set", "east", east[0], east[1])
	for _, host := range east {
		l.must(net.Plug(host, false))
	}
	s.waitIncident("Clients of queue0 are failing. 1 incident needs attention",
		"zone east is unreachable, with 4 instances; 1 master is down, 2 masters were failed over",
		"sentinelctl explain queue0")
}

func TestPacketLossIsNotReportedAsFirewall(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, _ := newHosts(t, 0)
	s := l.newPairs("cache", 1,
		groupOptions{masterHost: nodes[0], replicaHost: nodes[1], downAfter: steady.downAfter})[0]
	l.makeLeader(l.Nodes[0])
	l.must(net.Lose(nodes[2], 15))
	const unreliable = " are unreliable"
	s.waitFirstScreen("doctor", "connections to its host "+nodes[2]+unreliable)
	s.waitIncident("connections to its host " + nodes[2] + unreliable)
	if out := s.terminalOutput("doctor --flat"); strings.Contains(out, "port_unreachable") {
		t.Error("doctor reports a closed port")
	}

	l.must(net.Heal())
	s.waitDoctorOmits("host_unreliable")
}

func TestBlockedProxyPortMakesClientsFail(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	const port = "6400"
	l, net, nodes, _ := newHosts(t, 0)
	s := l.newPairs("cache", 1, groupOptions{masterHost: nodes[0], replicaHost: nodes[1]})[0]
	s.sentinelctl("proxy", "add", s.Name, port)
	s.sentinelctl("set", s.Name, "announce-proxy=yes")
	s.waitDoctorOmits("port_unreachable")
	for _, host := range nodes {
		l.must(net.DropPort(host, port))
	}
	s.waitIncident("Clients of cache0 are failing", "cannot reach the proxy port", "open port 6400 in the firewall")

	for _, n := range l.Nodes {
		l.reloadWith(n, "proxy-allow 192.0.2.0/24")
	}
	s.waitDoctorOmits("port_unreachable")
}

func TestChangedPasswordIsOneIncidentWithOneFix(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	groups := l.newPairs("cache", 3, groupOptions{password: "old", downAfter: steady.downAfter})
	for _, s := range groups {
		for _, v := range s.Servers {
			l.must(v.Client.ConfigSet(t.Context(), "masterauth", "new one").Err())
			l.must(v.Client.ConfigSet(t.Context(), "requirepass", "new one").Err())
			l.must(v.Client.ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
		}
	}
	s := groups[0]
	s.waitIncident("1 incident needs attention", "all 6 instances of masters cache0, cache1, cache2 reject")

	status, err := l.Nodes[0].Cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	l.must(err)
	commands := status.GetVerdict().GetCommonCauses()[0].GetCommands()
	if len(commands) != 1 {
		t.Fatalf("got the commands %q, want one", commands)
	}
	fix := exec.CommandContext(t.Context(), "sh", "-c",
		strings.ReplaceAll(commands[0], "sentinelctl", paths.ctl+" --endpoints "+l.Nodes[0].GRPCAddr()))
	fix.Stdin = strings.NewReader("new one\n")
	if out, err := fix.CombinedOutput(); err != nil {
		t.Fatalf("the printed command failed: %v\n%s", err, out)
	}
	s.waitFirstScreen("status", "No problems found")
}

func TestSameWrongSettingIsOneEntry(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	groups := l.newPairs("cache", 4, groupOptions{downAfter: steady.downAfter})
	for _, s := range groups {
		l.must(s.Servers[1].Client.ConfigSet(t.Context(), "maxmemory", "50mb").Err())
	}
	groups[0].waitFirstScreen("doctor", "3 other masters have a similar finding: cache1, cache2, cache3")
	groups[0].waitIncident("1 incident needs attention", "has maxmemory 50.0 MiB",
		"3 other masters have a similar finding: cache1, cache2, cache3")
}

func TestRevertedPromotionIsReportedWithItsLoss(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	s := l.newPairs("cache", 1, groupOptions{downAfter: steady.downAfter})[0]
	master, replica := s.Servers[0], s.Servers[1]
	l.must(replica.Client.Do(t.Context(), "REPLICAOF", "NO", "ONE").Err())
	s.waitFirstScreen("status", replica.At+" was promoted with REPLICAOF NO ONE", "no writes were dropped")
	s.waitSettled(master)

	pipe := replica.Client.Pipeline()
	pipe.Do(t.Context(), "REPLICAOF", "NO", "ONE")
	pipe.Set(t.Context(), "key", "other", 0)
	_, err := pipe.Exec(t.Context())
	l.must(err)
	s.waitFirstScreen("status", "bytes of writes that it had accepted were dropped")

	l.must(l.leader().Kill())
	s.waitFirstScreen("status", "is unreachable", "bytes of writes that it had accepted were dropped")
}

func TestHostIncidentCountsFailoversWithLostWrites(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	l, net, nodes, hosts := newHosts(t, 2)
	s := l.newPairs("cache", 2, groupOptions{masterHost: hosts[0], replicaHost: hosts[1]})[0]
	master := s.Servers[0]
	l.must(net.CutOff(hosts[0], hosts[1]))
	l.must(master.Client.Set(t.Context(), "key", strings.Repeat("x", 200_000), 0).Err())
	l.eventually("the leader has read the master's offset", waitLimit, func(ctx context.Context) error {
		m, err := l.leader().Master(ctx, s.Name)
		if err == nil && master.In(m).GetObservation().GetOffsetBytes() < 200_000 {
			return errors.New("the offset is older than the write")
		}
		return err
	})
	l.must(net.CutOff(hosts[0], nodes...))
	s.waitFirstScreen("status", "host "+hosts[0]+" is unreachable", "with lost writes: see sentinelctl history")
}
