package e2e

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/encoding/protojson"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestSyncFindingsAreFixedByPrintedCommands causes the findings of synchronous mode one after another in
// one group, and runs the commands that they print.
func TestSyncFindingsAreFixedByPrintedCommands(t *testing.T) {
	tier.LongOnly(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{downAfter: time.Minute})
	s.checkSetupFindings()
	s.checkRevokedPermissions()
	s.checkRestartWithoutMembers()
	s.checkForcedFailover()
}

// doctorFindings runs doctor, and returns its findings by code.
func (s *syncGroup) doctorFindings() map[string]*sentinelv1.Finding {
	s.t.Helper()
	_, stdout, _ := execute(s.t, paths.ctl, "doctor", "-o", "json", "--endpoints", s.Nodes[0].GRPCAddr())
	var d sentinelv1.DiagnoseResponse
	s.must(protojson.Unmarshal([]byte(stdout), &d))
	byCode := map[string]*sentinelv1.Finding{}
	for _, f := range d.GetFindings() {
		byCode[f.GetCode()] = f
	}
	return byCode
}

// waitDoctorFinding waits until doctor reports a finding with the code, and with the words in its text
// or advice. Unlike [group.waitFinding], it also accepts warnings.
func (s *syncGroup) waitDoctorFinding(code string, words ...string) (f *sentinelv1.Finding) {
	s.t.Helper()
	s.eventually("doctor finds "+code, waitLimit, func(context.Context) error {
		all := s.doctorFindings()
		f = all[code]
		missing := func(w string) bool { return !strings.Contains(f.GetText()+"; "+f.GetAdvice(), w) }
		if f == nil || slices.ContainsFunc(words, missing) {
			return fmt.Errorf("it finds %v; want %q", all, words)
		}
		return nil
	})
	return f
}

// checkNotFound fails the test if doctor reports a finding with one of the codes.
func (s *syncGroup) checkNotFound(codes ...string) {
	s.t.Helper()
	all := s.doctorFindings()
	for _, code := range codes {
		if f := all[code]; f != nil {
			s.t.Errorf("doctor finds %v; want no %s", f, code)
		}
	}
}

// checkSetupFindings checks the warnings about the default Redis settings, and about a direct client.
func (s *syncGroup) checkSetupFindings() {
	master := s.Servers[0]
	s.waitDoctorFinding("sync_restart_unsafe", master.Addr())
	turnOn := []string{"set", s.Name, "sync-replication", "strict"}
	s.start(turnOn...).expectExit(0, "(sync_restart_unsafe)", "(sync_backlog_small)", "sentinelctl doctor m")
	s.runCommands(s.waitDoctorFinding("sync_backlog_small", master.Addr()))
	s.must(s.proxies[0].Set(s.t.Context(), "k", "through a proxy", 0).Err())
	s.checkNotFound("sync_backlog_small", "sync_direct_clients", "sync_no_proxy")

	otherHost := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}
	direct := redis.NewClient(&redis.Options{Addr: master.Addr(), Dialer: otherHost.DialContext})
	defer direct.Close()
	s.must(direct.Set(s.t.Context(), "k", "direct", 0).Err())
	s.start(turnOn...).expectExit(0, "127.0.0.9", "(sync_direct_clients)")
	s.runCommands(s.waitDoctorFinding("sync_direct_clients", "127.0.0.9", "1 connection"))
}

// checkRevokedPermissions revokes an ACL permission that barriers need.
func (s *syncGroup) checkRevokedPermissions() {
	master := s.Servers[0]
	s.must(master.Client.Do(s.t.Context(), "ACL", "SETUSER", "default", "-role").Err())
	blocked := s.waitDoctorFinding("sync_proxy_blocked", "rejected ROLE", "NOPERM")
	s.checkNotFound("sync_no_proxy")
	s.runCommands(blocked)
	s.finish(s.writeThrough(s.proxies[0]), master)
}

// checkRestartWithoutMembers restarts the master while its members are unreachable, and recovers by
// forgetting them. While the master is healthy, forget must refuse the last member.
func (s *syncGroup) checkRestartWithoutMembers() {
	master, members := s.Servers[0], s.Servers[1:]
	s.start("maintenance", "start", members[0].Addr()).expectExit(0)
	s.start("forget", members[1].Addr()).expectExit(4, "is the last member")
	s.start("maintenance", "end", members[0].Addr()).expectExit(0)
	s.waitMembers(members...)

	for _, v := range s.Servers {
		s.must(v.Kill())
	}
	s.must(master.Start(s.t.Context()))
	s.waitDoctorFinding("sync_master_restarted", "sentinelctl forget")
	s.paste(s.printedCommand("sentinelctl forget"))

	s.runCommands(s.waitDoctorFinding("sync_reset"))
	s.runCommands(s.waitFinding("sync_strict_no_member", "release no replies", "without a second copy"))
	s.runCommands(s.waitFinding("sync_no_member", "continues alone"))
	s.finish(s.writeThrough(s.proxies[0]), master)
}

// checkForcedFailover promotes a replica that has left the in-sync set because of its priority.
func (s *syncGroup) checkForcedFailover() {
	const warning = "is not a member of the in-sync set"
	replica := s.Servers[1]
	s.must(replica.Start(s.t.Context()))
	s.waitMembers(replica)
	force := []string{"failover", s.Name, "--force", "--to", replica.Addr(), "--yes"}
	if out := s.ctl(s.Nodes[0], 0, append(force, "--dry-run")...); strings.Contains(out, warning) {
		s.t.Errorf("a dry run with a member prints a warning:\n%s", out)
	}

	s.must(replica.Client.ConfigSet(s.t.Context(), "replica-priority", "0").Err())
	s.waitMembers()
	s.start(append(force, "--dry-run")...).expectExit(0, warning)
	s.checkNoFailover()
	const loss = "outside the promise of synchronous mode"
	s.start(force...).expectExit(0, warning, "unknown, "+loss)
	s.start("history", s.Name).expectExit(0, "unknown, "+loss, "no member of its in-sync set survived")
}
