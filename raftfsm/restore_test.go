package raftfsm_test

import (
	"bufio"
	"bytes"
	"compress/flate"
	"crypto/sha1"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

func restore(b *raftfsm.Backup, era string, replace bool) *raftlogv1.Command {
	return &raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: must2(b.Restore(era, replace))}}
}

// editedRestore returns a command that restores the backup, with the changes that edit makes.
func editedRestore(b *raftfsm.Backup, edit func(*raftlogv1.Restore, []*raftlogv1.MasterRecord)) *raftlogv1.Command {
	c := restore(b, "era-2", false)
	packed := bytes.Clone(c.GetRestore().GetMasters())
	var records []*raftlogv1.MasterRecord
	for in := bufio.NewReader(flate.NewReader(bytes.NewReader(c.GetRestore().GetMasters()))); ; {
		r := &raftlogv1.MasterRecord{}
		if err := protodelim.UnmarshalFrom(in, r); err != nil {
			break // end of the records
		}
		records = append(records, r)
	}
	edit(c.GetRestore(), records)
	var out bytes.Buffer
	z := must2(flate.NewWriter(&out, flate.BestSpeed))
	for _, r := range records {
		must2(protodelim.MarshalTo(z, r))
	}
	if err := z.Close(); err != nil {
		panic(err)
	}
	// Otherwise, edit has replaced the packed records itself.
	if bytes.Equal(c.GetRestore().GetMasters(), packed) {
		c.GetRestore().Masters = out.Bytes()
	}
	return c
}

func TestRestoreIntoAnotherCluster(t *testing.T) {
	from, epoch := clusterWithAllState(t)
	l := &log{t: t, state: raftfsm.New()}
	l.foundCluster()
	l.ok(raise(raftfsm.Level))
	for range 3 { // The target's epochs may be higher than the backup's, and its indexes differ.
		l.ok(monitor("x", 9))
		l.ok(&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "x"}}})
	}
	since := l.index
	res := l.ok(restore(from.backup(), "era-2", false))
	if !res.Changed || l.state.Cluster() != (raftfsm.Cluster{ID: "c1", Name: "test", PublicID: "era-2"}) {
		t.Fatalf("got %+v, %+v; want a change, and the cluster c1 with the id era-2", res, l.state.Cluster())
	}
	l.expect(
		since,
		"+new-epoch ",
		"+restored 2 masters from a backup of cluster c1 taken at revision "+fmt.Sprint(
			from.index,
		)+" on 2023-11-14T22:13:20Z",
	)
	if l.state.Epoch() <= epoch || !l.state.Settings().AnnounceHostnames {
		t.Errorf("epoch %d after %d, settings %+v; want a higher epoch, and announce-hostnames", l.state.Epoch(), epoch,
			l.state.Settings())
	}
	for _, name := range []string{"gone", "x"} {
		if _, removed := l.state.Tombstone(name); !removed {
			t.Errorf("%s has no tombstone, so a configuration file could add it again", name)
		}
	}
	if got := slices.Sorted(l.state.ChangedSince(since)); !slices.Equal(got, []string{"gone", "m", "n"}) {
		t.Errorf("changed: %v; want %q", got, []string{"gone", "m", "n"})
	}
	if len(slices.Collect(l.state.Nodes())) != 3 || l.state.Voters() != 3 {
		t.Error("the members changed")
	}
	m, n := l.master("m"), l.master("n")
	for _, x := range []*raftfsm.Master{m, n} {
		if x.Epoch != l.state.Epoch() || x.Generation != l.index || x.Revision != l.index || len(x.Votes) != 0 ||
			x.IsODown() ||
			x.Failover != nil || x.Hold != nil || !x.Restored || x.Pause == nil {
			t.Errorf(
				"got %+v; want epoch %d, generation and revision %d; paused as restored, without votes, failover and hold",
				x,
				l.state.Epoch(),
				l.index,
			)
		}
		for _, in := range x.Instances {
			if in.Unconfirmed != (in.Addr != x.Address) || in.Since != l.index {
				t.Errorf("%s: got %+v; want it as of index %d, and all but the master unconfirmed", x.Name, in, l.index)
			}
			if owner, ok := l.state.Owner(in.Addr); !ok || owner.Name != x.Name {
				t.Errorf("%s has the wrong owner: %+v", in.Addr, owner)
			}
		}
	}
	if m.Address != at(2) || m.Options.AuthPass.Reveal() != "secret" || len(m.Instances) != 3 ||
		m.Pause.Reason != "restored from a backup of 2023-11-14T22:13:20Z" {
		t.Errorf("got %+v; want the master %s with its password, three instances and a pause that names the backup", m,
			at(2))
	}
	if len(m.History) != 2 || m.History[0].To != at(2) || m.History[1].Epoch != epoch ||
		m.History[1].Outcome != raftfsm.OutcomeAborted ||
		m.History[1].EndReason == "" || m.History[0].EndedIndex != l.index ||
		m.History[0].Loss.Kind != raftfsm.LossUnknown {
		t.Errorf(
			"past failovers: got %+v, %+v; want one to the second instance and one aborted, with a reason, both with an unknown loss",
			m.History[0],
			m.History[1],
		)
	}
	if want := "restored from a backup of 2023-11-14T22:13:20Z; it was paused then: moving; it was held then: doubt"; n.Pause.Reason != want {
		t.Errorf("%q, want %q", n.Pause.Reason, want)
	}
	if in, _ := n.Instance(at(51)); in.Maintenance == nil || in.Maintenance.Reason != "new memory" {
		t.Errorf("got %+v; want a maintenance for new memory", in)
	}

	// the cluster's previous ID
	l.refused(raftfsm.InvalidArgument, restore(from.backup(), "c1", true))
	// The cluster continues: the next epoch is above all earlier ones, and repeating the command
	// changes nothing.
	if again := l.ok(restore(from.backup(), "era-2", false)); again.Changed {
		t.Error("repeating the restore changed the state")
	}
	before := l.state.Epoch()
	if got := l.ok(l.begin("m", 3, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).
		Epoch; got != before+1 {
		t.Errorf("epoch %d follows %d; want %v", got, before, before+1)
	}
	if back := l.backup(); !bytes.Equal(snapshotBytes(t, back.State), snapshotBytes(t, l.state)) {
		t.Error("the restored state changes in a backup round trip")
	}
}

// Existing masters are replaced only on request, and clients get an event for each of them.
func TestRestoreReplacesExistingMastersOnlyOnRequest(t *testing.T) {
	l := newLog(t)
	l.ok(configure("announce-hostnames", "no"))
	for name, port := range map[string]int{"same": 10, "moves": 20, "told": 901} {
		l.ok(monitor(name, port))
		l.ok(l.facts(name, port+1))
	}
	l.ok(l.resolve("told", 901, "10.1.0.1"))
	b := l.backup()
	l.ok(l.resolve("told", 901, "10.1.0.2"))
	l.ok(monitor("new", 30))
	e := l.ok(l.begin("moves", 21, func(b *raftlogv1.BeginFailover) { b.Kind = raftfsm.KindForced })).Epoch
	l.ok(switchTo("moves", e, 20, 21))
	l.refused(raftfsm.NotEmpty, restore(b, "era-2", false))
	since := l.index
	l.ok(restore(b, "era-2", true))
	l.expect(since, "+new-epoch ", "+switch-master 10.0.0.1:21 > 10.0.0.1:20", "-monitor 10.0.0.1:30",
		"+switch-master 10.1.0.2:901 > 10.1.0.1:901",
		fmt.Sprintf("+restored 3 masters from a backup of cluster c1 taken at revision %d on 2023-11-14T22:13:20Z",
			b.State.Index()))
	if _, known := l.state.Master("new"); known || l.state.MasterCount() != 3 {
		t.Error("a master that is not in the backup is still monitored")
	}
	if _, removed := l.state.Tombstone("new"); !removed {
		t.Error("the replaced master has no tombstone, so a configuration file could add it again")
	}
	if got := l.master("moves"); got.Address != at(20) || got.Epoch <= e || len(got.History) != 0 {
		t.Errorf("got %+v; want the master %s, an epoch above %d and no history", got, at(20), e)
	}
	l.ok(monitor("free", 30))
}

func TestInvalidRestoreIsRefused(t *testing.T) {
	from, _ := clusterWithAllState(t)
	for _, c := range []struct {
		name string
		want raftfsm.Code
		do   func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord)
	}{
		{"no era", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) { r.Era = "" }},
		{"a long era", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Era = strings.Repeat("x", 65)
		}},
		{"another cluster", raftfsm.ForeignCluster, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.ClusterName = "other"
		}},
		{"a newer level", raftfsm.LevelTooHigh, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Level = raftfsm.Level + 1
		}},
		{"no room for epochs", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Epoch = math.MaxInt64 + 1
		}},
		{
			"an epoch above the highest",
			raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) { r.Epoch = 1 },
		},
		{"truncated master records", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Masters = r.GetMasters()[:len(r.GetMasters())/2]
		}},
		{"malformed master records", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Masters = []byte("hello")
		}},
		{"oversized master records", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[1].Pause = &raftlogv1.PauseRecord{Reason: strings.Repeat("x", 33<<20)}
		}},
		{"an unknown setting", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			r.Settings = options("colour", "red")
		}},
		{"an unknown option", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Options = options("quorum", "2", "colour", "red")
		}},
		{"no quorum", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Options = nil
		}},
		{"a bad name", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Name = "a b"
		}},
		{"the same master twice", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[1] = m[0]
		}},
		{"a bad address", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Instances[1].Facts.Address.Port = 0
		}},
		{"an address twice", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Instances[1] = m[0].GetInstances()[0]
		}},
		{"an address of two masters", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[1].Instances = append([]*raftlogv1.InstanceRecord{m[0].GetInstances()[0]}, m[1].GetInstances()...)
		}},
		{
			"a master that is not among its instances", raftfsm.InvalidArgument,
			func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) { m[0].Address = addr(9) },
		},
		{"a master in maintenance", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			m[0].Instances[1].Maintenance = &raftlogv1.PauseRecord{Reason: "work"}
		}},
		{
			"a resolved IP for a host that is no name", raftfsm.InvalidArgument,
			func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) { m[0].Instances[1].Ip = "10.1.0.1" },
		},
		{"too many instances", raftfsm.InvalidArgument, func(r *raftlogv1.Restore, m []*raftlogv1.MasterRecord) {
			for i := range 256 {
				m[1].Instances = append(m[1].Instances,
					&raftlogv1.InstanceRecord{Facts: &raftlogv1.InstanceFacts{Address: addr(1000 + i)}})
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newLog(t)
			before := snapshotBytes(t, l.state)
			l.refused(c.want, editedRestore(from.backup(), c.do))
			l.index--
			if l.state = must2(raftfsm.ReadSnapshot(bytes.NewReader(before))); l.state.Cluster().PublicID != "c1" ||
				l.state.MasterCount() != 0 {
				t.Error("a refused restore changed the state")
			}
			l.ok(restore(from.backup(), "era-2", false))
		})
	}
}

func must2[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A replica that the committed master does not list stays until the group has been confirmed,
// because it may be the real master.
func TestRestoredGroupKeepsReplicasUntilConfirmed(t *testing.T) {
	for _, by := range []string{"restore", "recover"} {
		t.Run(by, func(t *testing.T) {
			l := newLog(t)
			l.ok(monitor("m", 1))
			l.ok(l.facts("m", 2, 3))
			if by == "restore" {
				l.ok(restore(l.backup(), "era-2", true))
			} else {
				l.recover("c")
			}
			gone := func() *raftlogv1.Command {
				return &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
					Master: "m", Generation: l.master("m").Generation, Gone: []*raftlogv1.Address{addr(2)},
				}}}
			}
			if res := l.ok(gone()); res.Changed || len(l.master("m").Instances) != 3 {
				t.Errorf("the replica was dropped: %+v; want no change and 3 instances", l.master("m"))
			}
			settle := &raftlogv1.Command{
				Op: &raftlogv1.Command_Settle{
					Settle: &raftlogv1.Settle{Name: "m", Generation: l.master("m").Generation},
				},
			}
			if res := l.ok(settle); !res.Changed || l.master("m").Restored {
				t.Errorf("not settled: %+v", l.master("m"))
			}
			if l.ok(gone()); len(l.master("m").Instances) != 2 {
				t.Errorf("the replica was not dropped after the confirmation: %+v; want 2 instances", l.master("m"))
			}
		})
	}
}

// The records in a backup have indexes from another log. After the restore they are older than all
// later records, and none is counted twice.
func TestRestoredFailoverRecordsAreDroppedFirst(t *testing.T) {
	from := newLog(t)
	from.ok(monitor("m", 1))
	from.ok(from.facts("m", 2))
	for range 350 {
		from.longFailover()
	}
	b := from.backup()
	if n := len(from.master("m").History); n < 100 || n >= 350 {
		t.Fatalf("%d past failovers of 350 are kept; want 100 or more, and not all", n)
	}
	l := newLog(t)
	c := restore(b, "era-2", false)
	c.Header = &raftlogv1.Header{Level: 4, ProposedAtMs: time.Now().UnixMilli()}
	l.index++
	var res raftfsm.Result
	if l.state, res = raftfsm.Apply(l.state, l.index, c); res.Code != raftfsm.OK {
		t.Fatalf("got %v; want it accepted", res)
	}
	if got, want := len(l.master("m").History), len(from.master("m").History); got != want {
		t.Fatalf("%d past failovers; want %d", got, want)
	}
	first := l.master("m").History[0].Epoch
	l.longFailover()
	m := l.master("m")
	if last := m.History[len(m.History)-1]; m.History[0].Epoch <= first || last.Epoch <= b.State.Epoch() {
		t.Errorf("the history has epochs %d to %d; want epoch %d dropped and a new record added",
			m.History[0].Epoch, last.Epoch, first)
	}
}

// stateWithMasters returns a state with many masters that have two replicas each.
func stateWithMasters(t testing.TB, masters int) *raftfsm.State {
	t.Helper()
	l := newLog(t)
	id := func(n int) string { return fmt.Sprintf("%x", sha1.Sum([]byte{byte(n), byte(n >> 8), byte(n >> 16)})) }
	for i := range masters {
		name, host := fmt.Sprintf("master-%05d", i), fmt.Sprintf("redis-%d.rack-%d.example.com", i%250, i/250)
		at := func(k int) *raftlogv1.Address { return &raftlogv1.Address{Host: host, Port: uint32(6379 + k)} }
		l.applyUnchecked(&raftlogv1.Command{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: name, Address: at(0),
			Options: options("quorum", "2", "auth-pass", id(i), "down-after-milliseconds", "5000"),
		}}})
		facts := &raftlogv1.StateFacts{Master: name, Generation: l.index}
		for k := range 3 {
			role := raftfsm.RoleReplica
			if k == 0 {
				role = raftfsm.RoleMaster
			}
			facts.Instances = append(facts.Instances, &raftlogv1.InstanceFacts{
				Address: at(k), RunId: id(3*i + k), Role: role, ReplId: id(i), ReplId2: id(i + 1),
				SecondOffset: 12345678, SyncedReplId: id(i),
			})
		}
		l.applyUnchecked(&raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: facts}})
	}
	return l.state
}

// The largest supported cluster is restored in one entry, with room left for past failovers.
func TestRestoreOfTenThousandMastersFitsOneEntry(t *testing.T) {
	tier.Extended(t)
	b := &raftfsm.Backup{State: stateWithMasters(t, 10_000)}
	c := restore(b, "era-2", false)
	c.Header = &raftlogv1.Header{Level: 4}
	size := proto.Size(c)
	t.Logf("an entry of %.1f MB", float64(size)/1e6)
	if size > raftfsm.MaxRestoreBytes/2 {
		t.Errorf("got %d bytes; want at most %v", size, raftfsm.MaxRestoreBytes/2)
	}
	l := newLog(t)
	began := time.Now()
	next, res := raftfsm.Apply(l.state, l.index+1, c)
	t.Logf("applied in %v", time.Since(began))
	if res.Code != raftfsm.OK || next.MasterCount() != 10_000 {
		t.Fatalf("got %+v, %d masters; want it accepted, and 10000 masters", res, next.MasterCount())
	}
}

func BenchmarkRestore(b *testing.B) {
	c := restore(&raftfsm.Backup{State: stateWithMasters(b, 10_000)}, "era-2", false)
	c.Header = &raftlogv1.Header{Level: 4}
	l := newLog(b)
	for b.Loop() {
		if _, res := raftfsm.Apply(l.state, l.index+1, c); res.Code != raftfsm.OK {
			b.Fatalf("got %v; want it accepted", res)
		}
	}
}

// FuzzRestore restores backups with arbitrary contents and a valid checksum. Each must either be
// refused or leave the invariants intact.
func FuzzRestore(f *testing.F) {
	l := newLog(f)
	scenario(l)
	whole := snapshotBytes(f, l.state)
	f.Add(whole, true)
	f.Add(whole[:len(whole)/2], false)
	small := newLog(f)
	small.ok(monitor("m", 1, "auth-pass", "secret"))
	small.ok(small.facts("m", 2))
	f.Add(snapshotBytes(f, small.state), true)
	f.Fuzz(func(t *testing.T, body []byte, replace bool) {
		b, err := raftfsm.ReadBackup(bytes.NewReader(backupWithChecksum(body)))
		if err != nil {
			return
		}
		c, err := b.Restore("era-2", replace)
		if err != nil {
			return
		}
		l := newLog(t)
		l.ok(monitor("m", 1))
		l.ok(monitor("x", 9))
		before := l.state
		l.apply(&raftlogv1.Command{Op: &raftlogv1.Command_Restore{Restore: c}})
		l.check(before)
	})
}
