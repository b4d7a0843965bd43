package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// runScript makes an instance reply BUSY since ten seconds ago.
func runScript(o *detector.Observation) {
	o.Refusal, o.LastReply, o.LastAnyReply = detector.ReplyBusy, now.Add(-10*time.Second), now
}

func busyMaster(s *scene) { runScript(&s.master) }

func busyScriptCases() []findingCase {
	const silent = "master_silent!~"
	return []findingCase{
		{
			"a busy master", masterFindings(busyMaster), silent,
			"RDB file: redis-cli -h r1 -p 6379 SHUTDOWN NOSAVE NOW; redis-cli -h r1 -p 6379 SCRIPT KILL; " +
				"redis-cli -h r1 -p 6379 FUNCTION KILL",
		},
		{"a busy master with a replica", masterFindings(busyMaster), silent, "Let the failover finish first"},
		{"a busy Redis 6", masterFindings(busyMaster, func(s *scene) {
			s.master.Info.Version = "6.0.16"
		}), silent, "kill the script. If the reply is UNKILLABLE"},
		{"the shutdown of a busy Redis 6", masterFindings(busyMaster, func(s *scene) {
			s.master.Info.Version = "6.2.14"
		}), silent, "SHUTDOWN NOSAVE; "},
		{"a busy master without a successor", masterFindings(busyMaster, func(s *scene) {
			s.ODown, s.ready.Blockers = 1, []failover.Blocker{{Code: failover.BlockNoReplica}}
		})[1:2], "master_down!", "only a shutdown stops it. The following command destroys"},
		{"a busy replica", masterFindings(func(s *scene) {
			runScript(&s.replica)
			s.replica.Down, s.replica.Cause = true, raftfsm.CauseError
		}), "instance_silent", "redis-cli -h r2 -p 6379 SCRIPT KILL"},
	}
}

func TestShutdownCommandRunsInThePod(t *testing.T) {
	found := []Finding{{Instance: at(redisPod), Advice: "run redis-cli -h " + redisPod + " -p 6379 SHUTDOWN NOSAVE"}}
	Deployment{Platform: InKubernetes, RedisTLS: true, RedisCAFile: "/ca"}.Adapt(stateWithVoters(), found)
	const want = "run kubectl exec -it -n ns r-0 -- redis-cli --tls --cacert /ca -h " + redisPod + " -p 6379 SHUTDOWN"
	if !strings.HasPrefix(found[0].Advice, want) {
		t.Errorf("got %q; want %q", found[0].Advice, want)
	}
}
