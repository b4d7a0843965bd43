package demo

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

func addr(host string, port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: host, Port: port}
}

func at(ms int64) *timestamppb.Timestamp { return timestamppb.New(time.UnixMilli(ms)) }

// The timeline has one line for each event that adds information.
func TestTimelinePrintsOneLinePerInformativeEvent(t *testing.T) {
	var out strings.Builder
	line := timeline{d: &demo{out: &out}, killed: at(0).AsTime()}
	old, next, other := addr("127.0.0.1", 7001), addr("127.0.0.1", 7002), addr("127.0.0.1", 7003)
	line.print(at(0).AsTime(), "SIGKILL")
	for _, e := range []*sentinelv1.Event{
		{Kind: "+sdown", At: at(1000), NodeId: "node-2", Instance: old, Cause: sentinelv1.Cause_CAUSE_REFUSED},
		{Kind: "+odown", At: at(1003), Instance: old, Detail: "#quorum 2/2"},
		{Kind: "+new-epoch", At: at(1004), Epoch: 1},
		{Kind: "+try-failover", At: at(1004), Epoch: 1, Detail: "2 of 2 votes"},
		{Kind: "+selected-slave", At: at(1004), Instance: next},
		{Kind: "+promoted-slave", At: at(1009), Instance: next, OffsetMs: 4.75},
		{Kind: "+switch-master", At: at(1009), Instance: next, From: old, To: next},
		{Kind: "+slave-reconf-done", At: at(1021), Instance: other, OffsetMs: 16.25},
		{Kind: "+failover-end", At: at(1025)},
		{Kind: "+hold", At: at(999), Payload: "master demo 127.0.0.1 7002", Detail: "two masters"},
	} {
		line.event(e)
	}
	const want = `        +0 ms                SIGKILL
     +1000 ms         +0 ms  node-2 reports replica 127.0.0.1:7001 down: refused
     +1003 ms         +3 ms  objectively down: quorum 2/2
     +1004 ms         +4 ms  failover 1 started: 2 of 2 votes
     +1004 ms         +4 ms  127.0.0.1:7002 selected for promotion
     +1009 ms         +9 ms  promoted 127.0.0.1:7002, 4.8 ms after the decision
     +1009 ms         +9 ms  switched: the new master is 127.0.0.1:7002
     +1021 ms        +21 ms  127.0.0.1:7003 replicates from the new master, 16.2 ms after the decision
     +1025 ms        +25 ms  failover finished; all available replicas are reconfigured
      +999 ms                +hold master demo 127.0.0.1 7002 (two masters)
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", out.String(), want)
	}
}

// The demo does not claim a failover if any expected event is missing.
func TestCompletedFailoverRequiresEveryEvent(t *testing.T) {
	whole := []*sentinelv1.Event{
		{Kind: "+sdown", NodeId: "n1"},
		{Kind: "+sdown", NodeId: "n2"},
		{Kind: "+odown"},
		{Kind: "+selected-slave"},
		{Kind: "+switch-master"},
		{Kind: "+failover-end"},
	}
	for missing := range whole[:len(whole)-1] {
		var p progress
		for i, e := range whole {
			if i != missing {
				p.add(e)
			}
		}
		if _, err := (&demo{}).completedFailover(t.Context(), p); p.ended == nil || err == nil {
			t.Errorf("without event %d, %s: got no error, want one", missing, whole[missing].GetKind())
		}
	}
}

// TestCheckAllUpRejectsUnhealthyGroups checks what a node must report before the group counts as healthy.
func TestCheckAllUpRejectsUnhealthyGroups(t *testing.T) {
	good := func() *sentinelv1.Master {
		m := &sentinelv1.Master{
			Address: addr("h", 1), Status: sentinelv1.MasterStatus_MASTER_STATUS_OK, ReplicaCount: 1,
			Instances: []*sentinelv1.Instance{
				{
					Address: addr("h", 1), Role: sentinelv1.Role_ROLE_MASTER, ReportedRole: sentinelv1.Role_ROLE_MASTER,
					State: "ok",
				},
				{
					Address: addr("h", 2), Role: sentinelv1.Role_ROLE_REPLICA,
					ReportedRole: sentinelv1.Role_ROLE_REPLICA,
					SyncedReplId: "id", State: "ok", Observation: &sentinelv1.Observation{Follows: addr("h", 1)},
				},
			},
		}
		return m
	}
	if err := checkAllUp(good(), "h:1", 1); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*sentinelv1.Master){
		"another master":   func(m *sentinelv1.Master) { m.Address = addr("h", 2) },
		"down":             func(m *sentinelv1.Master) { m.Status = sentinelv1.MasterStatus_MASTER_STATUS_SDOWN },
		"too few replicas": func(m *sentinelv1.Master) { m.ReplicaCount = 0 },
		"never seen":       func(m *sentinelv1.Master) { m.Instances[0].State = "unknown" },
		"wrong role":       func(m *sentinelv1.Master) { m.Instances[1].ReportedRole = sentinelv1.Role_ROLE_MASTER },
		"link down":        func(m *sentinelv1.Master) { m.Instances[1].State = "link-down" },
		"wrong upstream":   func(m *sentinelv1.Master) { m.Instances[1].Observation.Follows = addr("h", 3) },
		"never in sync":    func(m *sentinelv1.Master) { m.Instances[1].SyncedReplId = "" },
	} {
		m := good()
		spoil(m)
		if checkAllUp(m, "h:1", 1) == nil {
			t.Errorf("%s: got no error, want one", name)
		}
	}
}

// A shell that runs the printed lines calls the programs with exactly these arguments.
func TestNextStepsAreValidShellCommands(t *testing.T) {
	var out strings.Builder
	(&demo{out: &out}).printNextSteps(t.Context(), Options{})
	const stubs = `sentinelctl() { echo sentinelctl "$@"; }; sentineld() { echo sentineld "$@"; }`
	got, err := exec.CommandContext(t.Context(), "sh", "-ec",
		stubs+strings.TrimPrefix(out.String(), "\nWhat to try next")).CombinedOutput()
	const want = `sentinelctl demo --keep
sentineld --dev
sentinelctl monitor mymaster 127.0.0.1 6379 1
sentinelctl masters
sentinelctl explain mymaster
sentinelctl events -f
`
	if err != nil || string(got) != want {
		t.Errorf("got %v:\n%s\nwant:\n%s", err, got, want)
	}
}

// run runs the demo with real processes. It skips the test if no Redis server is installed.
func run(t *testing.T, node string) (out, log string, err error) {
	t.Helper()
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs a Redis server", err)
	}
	var o, l strings.Builder
	err = Run(t.Context(), Options{Out: &o, Logf: func(format string, args ...any) {
		fmt.Fprintf(&l, format, args...)
	}, Node: node})
	return o.String(), l.String(), err
}

func TestDemoRunsAllStepsSuccessfully(t *testing.T) {
	node, err := programs.Sentineld()
	if err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	out, log, err := run(t, node)
	t.Logf("took %v\n%s", time.Since(begun), out)
	if err != nil {
		t.Fatalf("got %v, want no error; %s", err, log)
	}
	for _, want := range []string{
		"All green", "SIGKILL", "candidate", "switched: the new master is", "What clients saw", "as a replica of",
		"Steps of switchover", " was restarted and came back with ", "without waiting for down-after",
		"with sync-replication=off", "with sync-replication=on", "acknowledged and lost", "The demo succeeded",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output does not contain %q", want)
		}
	}
}

// The demo fails if synchronous mode loses a write, or if the partition loses none without it.
func TestDemoFailsUnlessOnlyAsynchronousModeLosesWrites(t *testing.T) {
	for _, tt := range []struct {
		lostOff, lostOn int64
		want            string
	}{
		{lostOff: 5, lostOn: 0, want: "<nil>"},
		{lostOff: 5, lostOn: 2, want: "synchronous mode lost 2 acknowledged writes"},
		{lostOff: 0, lostOn: 0, want: "the partition had no effect"},
	} {
		d := &demo{out: &strings.Builder{}}
		err := d.comparePartitions(partitionResult{lost: tt.lostOff}, partitionResult{lost: tt.lostOn})
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%d and %d lost writes: got %v, want %q", tt.lostOff, tt.lostOn, err, tt.want)
		}
	}
}

func TestDemoFailsIfTheNodeCannotStart(t *testing.T) {
	broken, err := exec.LookPath("false")
	if err != nil {
		t.Fatal(err)
	}
	out, _, err := run(t, broken)
	if err == nil || !strings.Contains(err.Error(), "exited immediately") {
		t.Errorf("got error %v, want one with %q", err, "exited immediately")
	}
	if strings.Contains(out, "The demo succeeded") {
		t.Errorf("a failed demonstration claims success: %s", out)
	}
}
