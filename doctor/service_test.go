package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// responding gives both instances of a scene a fresh reading.
func responding(s *scene) {
	for _, o := range []*detector.Observation{&s.master, &s.replica} {
		o.Connected, o.LastReply, o.LastAnyReply, o.InfoAt = true, now, now, now
	}
	s.Instances[1].Member = true
}

func withoutLeader(s *scene) {
	s.isFollower = true
	withBlocker(failover.BlockNoLeader)(s)
}

// withClients makes the master report the given counters in consecutive readings. The last is the latest reading.
func withClients(readings ...detector.Clients) func(*scene) {
	return func(s *scene) {
		var previous *detector.Info
		for i, c := range readings {
			info := &detector.Info{Role: raftfsm.RoleMaster, Clients: c}
			s.master.Symptoms = s.master.Symptoms.Next(
				previous,
				info,
				now.Add(time.Duration(i+1-len(readings))*time.Second),
			)
			s.master.Info, previous = info, info
		}
	}
}

func outOfMemory(errors int64) (c detector.Clients) {
	c.Errors[detector.OutOfMemory] = errors
	return c
}

func parked(s *scene) {
	unused := raftfsm.QuarantineAddr
	s.master.Info = &detector.Info{Role: raftfsm.RoleReplica, MasterHost: unused.Host, MasterPort: int(unused.Port)}
}

// judgedList returns the list that a single node makes of a scene.
func judgedList(changes ...func(*scene)) *List {
	w := viewOf(append([]func(*scene){responding}, changes...)...)
	l := &List{}
	l.Add(CheckMaster(w))
	node := NodeEvidence{Node: "a", Masters: map[string]MasterEvidence{"m": ReadMaster(w)}}
	l.Judge(Evidence{Masters: []string{"m"}, Nodes: []NodeEvidence{node}})
	return l
}

// serviceFindings returns one finding for each code in serviceEntries.
func serviceFindings() []Finding {
	disconnected := func(s *scene) { s.master.Connected = false }
	return slices.Concat(
		judgedList(parked).Findings, judgedList(parked, withoutLeader).Findings, judgedList(disconnected).Findings)
}

func judge(changes ...func(*scene)) string { return describeList(judgedList(changes...)) }

// describeList returns the verdict of a list, and its first finding.
func describeList(l *List) string {
	if len(l.Findings) == 0 {
		return l.describeService()
	}
	return fmt.Sprintf("%s: %s: %s", l.describeService(), l.Findings[0].Code, l.Findings[0].Text)
}

const (
	servedLine  = "Clients are served"
	unknownLine = "Unknown whether clients of m are served: "
	failingLine = "Clients of m are failing: "
)

// checkVerdict checks the result of describeList. A verdict other than served must have the reason.
func checkVerdict(t *testing.T, name, got, want, reason string) {
	t.Helper()
	if !strings.HasPrefix(got, want) || !strings.Contains(got, reason) {
		t.Errorf("%s: got %q, want %q with %q", name, got, want, reason)
	}
}

func TestServedNeedsAMasterThatAcceptsWrites(t *testing.T) {
	const unexplained, missing = failingLine + "not_served", unknownLine + "service_unknown"
	formerMaster := func(s *scene) { s.replica.Info.Role = raftfsm.RoleMaster }
	replicaFails := func(cause raftfsm.Cause) func(*scene) {
		return func(s *scene) {
			s.replica.Connected, s.replica.LatestCause, s.replica.LastAnyReply = false, cause, now.Add(-time.Minute)
		}
	}
	blocked := withClients(detector.Clients{}, detector.Clients{Blocked: 1}, detector.Clients{Blocked: 1})
	for name, c := range map[string]struct{ got, want, reason string }{
		"a fresh reading":  {judge(), servedLine, ""},
		"without a leader": {judge(withoutLeader), servedLine, ""},
		"an old reading": {
			judge(func(s *scene) { s.master.InfoAt = now.Add(-time.Minute) }), missing, "has not been read recently",
		},
		"rejected credentials": {judge(func(s *scene) { s.master.AuthRejected = true }), missing, "rejects sentineld"},
		"a switchover": {
			judge(func(s *scene) { s.Failover = &raftfsm.Failover{BegunAtMs: ago(0)} }), missing, "is being replaced",
		},
		"a replica": {judge(func(s *scene) { s.master.Info.Role = raftfsm.RoleReplica }), unexplained, "READONLY"},
		"a safe restart without a leader": {
			judge(parked, withoutLeader), failingLine + "master_awaits_leader", "waits for a leader",
		},
		"an unforeseen error": {
			judge(func(s *scene) { s.master.Refusal, s.master.Fault = detector.ReplyOther, "ERR new" }),
			unexplained, "ERR new",
		},
		"no replica in sync":  {judge(func(s *scene) { s.master.Info.LimitsWrites = true }), unexplained, "NOREPLICAS"},
		"one burst of errors": {judge(withClients(outOfMemory(0), outOfMemory(5))), servedLine, ""},
		"lasting errors":      {judge(withClients(outOfMemory(0), outOfMemory(5), outOfMemory(9))), unexplained, "OOM"},
		"errors that have stopped": {
			judge(withClients(outOfMemory(0), outOfMemory(5), outOfMemory(9), outOfMemory(9))), missing, "recently",
		},
		"blocked clients":                  {judge(blocked), servedLine, ""},
		"blocked clients without a leader": {judge(blocked, withoutLeader), missing, "clients are waiting"},
		"a second master":                  {judge(formerMaster), missing, "r2:6379 is also a master"},
		"a dead former master":             {judge(formerMaster, replicaFails(raftfsm.CauseRefused)), servedLine, ""},
		"a busy former master": {
			judge(formerMaster, func(s *scene) {
				o := &s.replica
				o.Down, o.Cause, o.Refusal, o.LastReplyClass = true, raftfsm.CauseError, detector.ReplyBusy, detector.ReplyBusy
			}), unknownLine + "instance_silent", "busy",
		},
		"a partitioned replica": {judge(replicaFails(raftfsm.CauseTimeout)), servedLine, ""},
		"a partitioned replica without a leader": {
			judge(replicaFails(raftfsm.CauseTimeout), withoutLeader), missing, "may have been promoted",
		},
	} {
		checkVerdict(t, name, c.got, c.want, c.reason)
	}
}

func TestServedNeedsTheEvidenceOfEveryNodeThatIsUp(t *testing.T) {
	works := MasterEvidence{Address: at("r1"), Reading: AcceptsWrites, Age: 5 * time.Second}
	reading := func(r Reading, age time.Duration) NodeEvidence {
		return NodeEvidence{
			Masters: map[string]MasterEvidence{"m": {Address: at("r1"), Reading: r, Age: age, Reason: "x"}},
		}
	}
	with := func(e MasterEvidence) NodeEvidence { return NodeEvidence{Masters: map[string]MasterEvidence{"m": e}} }
	logins := func(l Logins) NodeEvidence {
		n := with(works)
		n.Logins = l
		return n
	}
	good, loading := with(works), NodeEvidence{Refusal: "it is loading"}
	for name, c := range map[string]struct {
		a, b         NodeEvidence
		want, reason string
	}{
		"both agree":               {good, good, servedLine, ""},
		"an observer":              {reading(NoReading, 0), good, servedLine, ""},
		"one is partitioned":       {reading(Unreachable, 0), good, servedLine, ""},
		"none reaches it":          {reading(Unreachable, 0), reading(NoReading, 0), failingLine, "r1:6379 x"},
		"a newer error":            {good, reading(RejectsWrites, time.Second), failingLine, "r1:6379 x"},
		"an older error":           {good, reading(RejectsWrites, 9*time.Second), servedLine, ""},
		"another address":          {good, with(MasterEvidence{Address: at("r2")}), unknownLine, "node b gives r2:6379"},
		"an unknown master":        {good, NodeEvidence{}, unknownLine, "node b does not know"},
		"a doubt":                  {good, with(MasterEvidence{Address: at("r1"), Doubt: "why"}), unknownLine, "why"},
		"an older version":         {good, NodeEvidence{Missing: "is old"}, unknownLine, "node b is old"},
		"one is loading":           {good, loading, unknownLine, "node b answers no lookups"},
		"both are loading":         {loading, loading, failingLine, "no node that is up answers"},
		"a scanner":                {logins(LoginsAccepted), logins(LoginsRefused), servedLine, ""},
		"only refusals":            {good, logins(LoginsRefused), unknownLine, "no Sentinel client is logged in"},
		"accepted elsewhere":       {logins(LoginsAccepted), logins(LoginsRevoked), servedLine, ""},
		"revoked, and no evidence": {NodeEvidence{Missing: "x"}, logins(LoginsRevoked), unknownLine, "node b refuses"},
		"revoked everywhere":       {good, logins(LoginsRevoked), failingLine, "refuse every login"},
	} {
		c.a.Node, c.b.Node = "a", "b"
		l := &List{}
		l.Judge(Evidence{Masters: []string{"m"}, Nodes: []NodeEvidence{c.a, c.b}})
		checkVerdict(t, name, describeList(l), c.want, c.reason)
		if got := l.Headline(true, nil); strings.Contains(got, "No problems") != (c.want == servedLine) {
			t.Errorf("%s: got the headline %q", name, got)
		}
	}
}

func TestFindingContradictsTheEvidence(t *testing.T) {
	masters := map[string]MasterEvidence{"a": {Reading: AcceptsWrites}, "b": {Reading: AcceptsWrites}, "c": {}}
	l := &List{Findings: []Finding{
		{Severity: Problem, Code: "writes_blocked", Subject: Subject{Master: "b"}, ClientsFailing: true},
	}}
	l.Judge(Evidence{Masters: []string{"c", "b", "a"}, Nodes: []NodeEvidence{{Masters: masters}}})
	const want = "Clients of b are failing; unknown for c. 1 problem needs attention; 1 warning"
	if got := l.Headline(true, nil); got != want || codesOf(l.Findings) != "writes_blocked service_unknown" {
		t.Errorf("got %q with %s, want %q with one reason for each master", got, codesOf(l.Findings), want)
	}
}
