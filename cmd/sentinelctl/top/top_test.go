package top

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/charmbracelet/x/ansi"
	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// noon is the time in the golden screens.
var noon = time.Date(2026, 11, 24, 12, 0, 0, 0, time.UTC)

func addr(host string, port uint32) *sentinelv1.Address {
	return &sentinelv1.Address{Host: host, Port: port}
}

// group is a master on 10.0.n.1 with two replicas.
func group(name string, n int) *sentinelv1.Master {
	m := &sentinelv1.Master{
		Name: name, Status: sentinelv1.MasterStatus_MASTER_STATUS_OK, ReplicaCount: 2, Voters: 3,
		Address: addr(fmt.Sprintf("10.0.%d.1", n), 6379),
		Options: &sentinelv1.MasterOptions{Quorum: new(int32(2))},
	}
	for i := range 3 {
		role := sentinelv1.Role_ROLE_REPLICA
		if i == 0 {
			role = sentinelv1.Role_ROLE_MASTER
		}
		m.Instances = append(m.Instances,
			&sentinelv1.Instance{Address: addr(fmt.Sprintf("10.0.%d.%d", n, i+1), 6379), Role: role})
	}
	return m
}

func at(ms int) *timestamppb.Timestamp {
	return timestamppb.New(noon.Add(time.Duration(ms) * time.Millisecond))
}

// only is a verdict with one problem, of the master orders.
func only(f *sentinelv1.Finding) *sentinelv1.Verdict {
	f.Severity, f.Master = sentinelv1.Severity_SEVERITY_PROBLEM, "orders"
	v := &sentinelv1.Verdict{
		Headline: "1 problem needs attention", Problems: 1, NeedOperator: 1, Findings: []*sentinelv1.Finding{f},
	}
	if f.GetSettling() {
		v.Headline, v.NeedOperator = "1 problem, which the cluster is resolving automatically", 0
	}
	return v
}

// healthy is a cluster of three nodes and three masters.
func healthy() Update {
	a := &PollResult{Status: &sentinelv1.GetStatusResponse{
		ClusterName: "prod", LeaderNodeId: "n1", Masters: 3, MastersOk: 3, Healthy: true, UptimeMs: 3_600_000,
		Verdict: &sentinelv1.Verdict{Headline: "No problems found"},
	}}
	for i := range 3 {
		a.Nodes = append(a.Nodes, &sentinelv1.Node{
			NodeId: fmt.Sprintf("n%d", i+1), Voter: true, Leader: i == 0, Version: "v0.8.0",
			Grpc:  addr(fmt.Sprintf("10.0.0.%d", i+1), 26479),
			Heard: new(true), Role: new(sentinelv1.NodeRole_NODE_ROLE_FOLLOWER), LagEntries: new(uint64(0)),
			UptimeMs: new(int64(3_600_000)),
		})
	}
	n := Update{Masters: map[string]*sentinelv1.Master{}, Poll: a}
	for i, name := range []string{"cache", "orders", "sessions"} {
		n.Masters[name] = group(name, i+1)
	}
	return n
}

// crash is the update in which two nodes consider the master orders down and its failover has
// begun.
func crash() Update {
	m := group("orders", 2)
	m.Status, m.DownVotes = sentinelv1.MasterStatus_MASTER_STATUS_ODOWN, 2
	m.Failover = &sentinelv1.Failover{Epoch: 1, To: addr("10.0.2.3", 6379)}
	n := healthy()
	for _, node := range []string{"n1", "n3"} {
		m.Instances[0].Votes = append(m.Instances[0].Votes,
			&sentinelv1.Vote{Counts: true, NodeId: node, Cause: sentinelv1.Cause_CAUSE_REFUSED})
		n.Events = append(n.Events, &sentinelv1.Event{
			Kind: "+sdown", At: at(1000), Master: "orders", NodeId: node, Instance: m.GetAddress(),
			MasterAddress: m.GetAddress(),
			Cause:         sentinelv1.Cause_CAUSE_REFUSED,
		})
	}
	n.Events = append(n.Events,
		&sentinelv1.Event{Kind: "+odown", At: at(1003), Master: "orders", Detail: "#quorum 2/2"},
		&sentinelv1.Event{Kind: "+new-epoch", At: at(1004)},
		&sentinelv1.Event{Kind: "+try-failover", At: at(1004), Master: "orders", Epoch: 1, Detail: "2 of 2 votes"})
	n.Masters = map[string]*sentinelv1.Master{"orders": m}
	s := n.Poll.Status
	s.MastersOk, s.MastersOdown, s.FailoversOpen, s.Healthy = 2, 1, 1, false
	s.Verdict = only(&sentinelv1.Finding{
		Code: "master_down", Text: "master orders at 10.0.2.1:6379 is down: 2 votes, quorum 2",
		Effect: "clients cannot write", ClientsFailing: new(true), Settling: true,
	})
	return n
}

// switched is the update at the end of that failover.
func switched() Update {
	m := group("orders", 2)
	m.Epoch, m.Address = 1, addr("10.0.2.3", 6379)
	m.Instances[0].Role, m.Instances[2].Role = sentinelv1.Role_ROLE_REPLICA, sentinelv1.Role_ROLE_MASTER
	m.Instances[0].State = "sdown"
	m.Instances[0].Votes = []*sentinelv1.Vote{
		{Counts: true, NodeId: "n1", Cause: sentinelv1.Cause_CAUSE_REFUSED},
		{Counts: true, NodeId: "n3", Cause: sentinelv1.Cause_CAUSE_REFUSED},
	}
	n := healthy()
	n.Masters = map[string]*sentinelv1.Master{"orders": m}
	n.Poll.Status.Verdict = only(&sentinelv1.Finding{
		Code: "instance_silent", Text: "instance 10.0.2.1:6379 of orders does not respond",
		Advice:   "start Redis, or forget the instance if it is permanently gone",
		Commands: []string{"sentinelctl forget 10.0.2.1:6379"},
	})
	n.Poll.Checks = []*sentinelv1.FailoverCheck{{
		Name: "orders", Warnings: []*sentinelv1.Blocker{
			{Code: "replica_down", Detail: "replica 10.0.2.1:6379 is down: refused"},
		},
	}}
	n.Events = []*sentinelv1.Event{{Kind: "+switch-master", At: at(1019), Master: "orders", To: m.GetAddress()}}
	seen := group("orders", 2)
	seen.Instances[0].Observation = &sentinelv1.Observation{Down: true, InfoAgeMs: 1000}
	seen.Instances[1].Observation = &sentinelv1.Observation{
		Connected: true, LinkUp: true, Follows: m.GetAddress(), LagBytes: 42, PingMs: 0.25,
	}
	seen.Instances[2].Observation = &sentinelv1.Observation{Connected: true, PingMs: 0.2}
	seen.Instances[0].State, seen.Instances[1].State, seen.Instances[2].State = "sdown", "ok", "ok"
	n.Poll.Detail = &Detail{
		Name: "orders", Master: seen,
		Explain: &sentinelv1.ExplainMasterResponse{
			Winner: addr("10.0.2.2", 6379), PredictedLossKind: sentinelv1.LossKind_LOSS_KIND_LOWER_BOUND,
			PredictedLossBytes: new(int64(42)),
			Candidates: []*sentinelv1.Candidate{
				{Address: addr("10.0.2.1", 6379), Rejection: "down", Detail: "it is down: refused"},
				{Address: addr("10.0.2.2", 6379), Chosen: true},
			},
		},
		Failovers: []*sentinelv1.Failover{{
			Epoch: 1, Kind: sentinelv1.FailoverKind_FAILOVER_KIND_AUTOMATIC, From: addr("10.0.2.1", 6379),
			To: addr("10.0.2.3", 6379), BegunAt: at(1004),
			SwitchedAt: at(1019), Outcome: sentinelv1.FailoverOutcome_FAILOVER_OUTCOME_COMPLETED,
			LossKind: sentinelv1.LossKind_LOSS_KIND_EXACT,
		}},
	}
	return n
}

// held is an update with a held master, one of whose replicas also acts as a master.
func held() Update {
	n := switched()
	m := n.Masters["orders"]
	m.Hold = &sentinelv1.Pause{Reason: "10.0.2.2:6379 reports that it is a master"}
	m.Instances[0].Votes, m.Instances[0].State = nil, "unknown"
	blockers := []*sentinelv1.Blocker{{Code: "held", Detail: "the master is held: " + m.GetHold().GetReason()}}
	n.Poll.Checks = []*sentinelv1.FailoverCheck{{Name: "orders", Blockers: blockers}}
	n.Poll.Status.Verdict = only(&sentinelv1.Finding{
		Code: "held", Text: "master orders is held: " + m.GetHold().GetReason(),
	})
	d := n.Poll.Detail
	d.Master.Instances[1].Observation = &sentinelv1.Observation{Connected: true, PingMs: 0.25}
	d.Master.Instances[0].Observation = &sentinelv1.Observation{
		Connected: true, Follows: m.GetAddress(), LinkDownMs: 2000,
	}
	d.Master.Instances[0].State, d.Master.Instances[1].State = "link-down", "wrong-role"
	d.Explain = &sentinelv1.ExplainMasterResponse{
		FailoverBlockers: blockers, WritesNeed: []*sentinelv1.Address{addr("10.0.2.1", 6379), addr("10.0.2.2", 6379)},
	}
	return n
}

// press sends key names or typed text to the model.
func press(m *Model, keys ...string) {
	for _, k := range keys {
		if text, typed := strings.CutPrefix(k, "text:"); typed {
			for _, r := range text {
				m.HandleKey(string(r), string(r))
			}
			continue
		}
		m.HandleKey(k, "")
	}
}

// TestViewMatchesGoldenFiles compares whole screens with golden files, in two sizes, with colours
// and without.
func TestViewMatchesGoldenFiles(t *testing.T) {
	for _, tt := range []struct {
		name    string
		updates []Update
		keys    []string
	}{
		{name: "healthy", updates: []Update{healthy()}},
		{name: "crash", updates: []Update{healthy(), crash()}},
		{name: "switched", updates: []Update{healthy(), crash(), switched()}},
		{
			name: "master", updates: []Update{healthy(), crash(), switched()},
			keys: []string{"f3", "text:ord", "enter", "enter"},
		},
		{name: "held", updates: []Update{healthy(), held()}, keys: []string{"f3", "text:ord", "enter", "enter"}},
		{name: "problems", updates: []Update{healthy(), crash()}, keys: []string{"f5"}},
		{name: "events", updates: []Update{healthy(), crash(), switched()}, keys: []string{"f7"}},
		{name: "help", updates: []Update{healthy()}, keys: []string{"f1"}},
		{name: "filter", updates: []Update{healthy()}, keys: []string{"f4", "text:10.0.3", "enter"}},
		{
			name: "lost", updates: []Update{
				healthy(), {Poll: &PollResult{Err: "no node reachable: 10.0.0.1:26479: connection refused"}},
			},
		},
	} {
		for _, size := range [][2]int{{80, 24}, {120, 40}} {
			for _, colour := range []bool{false, true} {
				m := NewModel("")
				m.Resize(size[0], size[1])
				m.SetColour(colour)
				m.Tick(noon)
				for _, n := range tt.updates {
					m.Apply(n)
				}
				press(m, tt.keys...)
				m.Tick(noon.Add(3 * time.Second))
				got := m.View()
				name := fmt.Sprintf("%s-%dx%d", tt.name, size[0], size[1])
				if colour {
					name += "-colour"
				}
				golden(t, name, got)
				checkSize(t, name, got, size[0], size[1])
			}
		}
	}
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got+"\n" != string(want) {
		t.Errorf("%s: got:\n%s\nwant:\n%s", name, got, want)
	}
}

// checkSize fails if the view is too wide or too tall, which would scroll the screen.
func checkSize(t *testing.T, name, view string, width, height int) {
	t.Helper()
	lines := strings.Split(view, "\n")
	if len(lines) > max(1, height) {
		t.Errorf("%s: %d lines, want at most %d", name, len(lines), height)
	}
	for _, l := range lines {
		if w := ansi.StringWidth(l); w > width {
			t.Errorf("%s: line of %d columns, want at most %d: %q", name, w, width, l)
		}
	}
}

// The view fits any size, however small, even with wide or control characters in names.
func TestViewFitsAnyTerminalSize(t *testing.T) {
	n := healthy()
	n.Masters["주문-데이터베이스-마스터"] = group("주문-데이터베이스-마스터", 4)
	n.Masters["a\x1b[2Jb"] = group("a\x1b[2Jb", 5)
	for _, size := range [][2]int{{0, 0}, {1, 1}, {7, 3}, {20, 8}, {40, 12}, {300, 100}} {
		for _, key := range []string{"esc", "enter", "f1", "f5", "f7", "f3", "f4"} {
			m := NewModel("")
			m.Resize(size[0], size[1])
			m.Apply(n)
			m.Apply(crash())
			press(m, key, "down", "pgdown", "end", "up", "home")
			view := m.View()
			checkSize(t, fmt.Sprint(size, key), view, size[0], size[1])
			if strings.Contains(view, "\x1b[2J") {
				t.Errorf("%v %s: the name of a master clears the screen", size, key)
			}
		}
	}
}

// The first line shows the node's headline immediately, but only while the node responds.
func TestFirstLineShowsTheHeadlineOrStaleData(t *testing.T) {
	m := NewModel("")
	for i, tt := range []struct {
		updates Update
		want    string
	}{
		{healthy(), " No problems found\n"},
		{switched(), " 1 problem needs attention\n"},
		{
			Update{Poll: &PollResult{Err: "no node reachable"}},
			" No response for 4.0 s, showing stale data: no node reachable\n",
		},
		{healthy(), " No problems found\n"},
	} {
		m.Apply(tt.updates)
		m.Tick(noon.Add(time.Duration(i) * 4 * time.Second))
		if got := m.View(); !strings.HasPrefix(got, tt.want) {
			t.Errorf("got\n%s\nwant it to begin with %q", got, tt.want)
		}
	}
}

// A shell parses the wrapped lines as the original command, wherever they break.
func TestCommandsCanBePasted(t *testing.T) {
	const command, want = `printf '%s|' '$(it)'\''s' 주문 "it's \"so\"" 'a\  b' end`, `$(it)'s|주문|it's "so"|a\  b|end|`
	m := NewModel("")
	for width := 10; width < 70; width++ {
		m.Resize(width, 24)
		var pasted strings.Builder
		for _, l := range m.wrapCommand(command) {
			pasted.WriteString(m.paint(l) + "\n")
		}
		if got, err := exec.CommandContext(t.Context(), "sh", "-c", pasted.String()).CombinedOutput(); err != nil ||
			string(got) != want {
			t.Errorf("%s: got %q, %v; want %q", pasted.String(), got, err, want)
		}
	}
}

// A master with a problem is never shown as ok.
func TestMasterWithAProblemIsNeverShownAsOK(t *testing.T) {
	m := NewModel("")
	m.Apply(healthy())
	for code, want := range map[string]string{
		"master_silent": "silent", "master_down": "sdown", "sentinels_active": "problem",
	} {
		a := healthy().Poll
		a.Status.Verdict = only(&sentinelv1.Finding{Code: code, Text: "why"})
		m.Apply(Update{Poll: a})
		if got := m.shown[0]; got.status != want || got.note != "why" || m.okCount != 2 {
			t.Errorf("%s: the first master is %s (%s), and %d are ok; want %s (why), and 2", code, got.status, got.note,
				m.okCount, want)
		}
	}
	if m.Apply(held()); m.okCount != 2 {
		t.Errorf("%d masters are ok when one of three is held, want 2", m.okCount)
	}
	down := held()
	down.Masters["orders"].Status = sentinelv1.MasterStatus_MASTER_STATUS_ODOWN
	m.Apply(down)
	if got := m.fenceLines(m.rows["orders"], m.lastPoll.Detail); len(got) != 1 || got[0].style != plain {
		t.Errorf("master down: got %v, want no mention of a missing replica", got)
	}
}

// TestMasterListKeyBindings checks the keys of the master list.
func TestMasterListKeyBindings(t *testing.T) {
	for _, tt := range []struct {
		keys []string
		want string // the marked master, and all in order
	}{
		{nil, "cache: cache orders sessions"},
		{[]string{"down", "down", "down"}, "sessions: cache orders sessions"},
		{[]string{"end", "up"}, "orders: cache orders sessions"},
		{[]string{"f3", "text:e", "f3"}, "orders: cache orders sessions"},
		{[]string{"/", "text:sess", "enter"}, "sessions: cache orders sessions"},
		{[]string{"/", "text:e", "enter", "n", "n", "n"}, "cache: cache orders sessions"},
		{[]string{"f4", "text:rs"}, "orders: orders"},
		{[]string{"f4", "text:rsx", "backspace", "enter"}, "orders: orders"},
		{[]string{"f4", "text:q", "esc"}, "cache: cache orders sessions"},
		{[]string{"f4", "text:ok orders", "enter", "esc"}, "cache: cache orders sessions"},
		{[]string{"f6", "I"}, "sessions: sessions orders cache"},
	} {
		m := NewModel("")
		m.Apply(healthy())
		press(m, tt.keys...)
		m.selectIndex(m.selectedIndex())
		var names []string
		for _, r := range m.shown {
			names = append(names, r.name)
		}
		if got := m.selected + ": " + strings.Join(names, " "); got != tt.want || m.HasQuit() {
			t.Errorf("%q: got %q, quit %t; want %q", tt.keys, got, m.HasQuit(), tt.want)
		}
	}
	for _, key := range []string{"q", "f10"} {
		m := NewModel("")
		if press(m, key); !m.HasQuit() {
			t.Errorf("%s does not quit", key)
		}
	}
}

// A removed master disappears from the view.
func TestRemovedMasterDisappearsFromTheView(t *testing.T) {
	m := NewModel("")
	m.Apply(healthy())
	m.Apply(Update{Masters: map[string]*sentinelv1.Master{"orders": nil}})
	if v := m.View(); strings.Contains(v, "orders") || !strings.Contains(v, "sessions") {
		t.Errorf("got %s\nwant only orders removed", v)
	}
	m.Apply(Update{Reset: true})
	if v := m.View(); strings.Contains(v, "sessions") {
		t.Errorf("after a reset: got %s\nwant it without masters", v)
	}
}

func thousands() Update {
	n := healthy()
	for i := range 10_000 {
		name := fmt.Sprintf("master-%05d", i)
		n.Masters[name] = group(name, i%250)
		n.Poll.Checks = append(n.Poll.Checks,
			&sentinelv1.FailoverCheck{
				Name: name, Blockers: []*sentinelv1.Blocker{{Code: "no_replica", Detail: "none"}},
			})
	}
	return n
}

// BenchmarkPoll10000 measures a poll and redraw with 10,000 masters that each have a note.
func BenchmarkPoll10000(b *testing.B) {
	m, n := NewModel(""), thousands()
	m.Apply(n)
	for b.Loop() {
		m.Apply(Update{Poll: n.Poll})
		m.View()
	}
}

// BenchmarkKey10000 measures moving the selection and redrawing with 10,000 masters.
func BenchmarkKey10000(b *testing.B) {
	m := NewModel("")
	m.Apply(thousands())
	for b.Loop() {
		m.HandleKey("pgdown", "")
		m.View()
	}
}

// BenchmarkChange10000 measures an update to one of 10,000 masters.
func BenchmarkChange10000(b *testing.B) {
	m := NewModel("")
	m.Apply(thousands())
	n := Update{Masters: crash().Masters}
	for b.Loop() {
		m.Apply(n)
		m.View()
	}
}
