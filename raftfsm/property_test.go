package raftfsm_test

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// FuzzApply runs the command sequence that the input encodes, and checks the invariants after each
// command.
func FuzzApply(f *testing.F) {
	f.Add([]byte{0, 0, 1, 1, 2, 4, 0, 5, 0, 6, 9, 7, 9, 10, 0})
	f.Add([]byte{0, 0, 0, 9, 1, 0, 1, 1, 4, 0, 4, 1, 4, 2, 6, 1, 6, 2, 12, 0, 11, 0, 8, 1, 7, 0})
	f.Add([]byte{
		15, 2, 0, 6, 1, 6, 16, 0, 17, 6, 17, 8, 16, 1, 18, 8, 19, 3, 12, 0, 20, 8, 17, 8, 7, 140, 8, 0, 16, 3, 19, 2,
	})
	f.Add([]byte{15, 3, 0, 0, 1, 0, 1, 2, 7, 202, 8, 0, 7, 204, 18, 158, 10, 3, 8, 0, 14, 4})
	f.Add([]byte{15, 4, 25, 1, 25, 130, 25, 2, 25, 0, 25, 131, 16, 3, 0, 1, 25, 9})
	f.Add([]byte{
		15, 3, 0, 0, 1, 0, 1, 2, 24, 0, 8, 0, 24, 0, 15, 4, 7, 202, 24, 255, 7, 204, 24, 1, 24, 3, 26, 0, 7, 202, 6, 1,
		24, 0, 24, 1, 24, 7,
	})
	f.Add([]byte{
		15, 12, 0, 0, 1, 0, 1, 2, 28, 20, 28, 32, 28, 42, 28, 44, 11, 0, 28, 64, 24, 0, 7, 202, 8, 0, 28, 40, 28, 70,
	})
	f.Add([]byte{15, 12, 0, 0, 1, 2, 29, 202, 29, 2, 29, 102, 23, 4, 7, 132, 8, 0, 24, 0, 24, 1, 31, 0, 29, 204})
	f.Add([]byte{15, 12, 0, 0, 1, 6, 30, 0, 30, 6, 30, 2, 30, 4, 30, 3, 30, 5, 30, 7, 24, 0, 24, 1, 31, 0, 30, 9})
	f.Add([]byte{15, 12, 25, 48, 31, 0}) // The survivor of a recovery is drained.
	f.Add([]byte{15, 12, 0, 0, 30, 24, 25, 1, 25, 2, 30, 6})
	f.Add([]byte{0, 0, 19, 22, 19, 18, 0, 1, 24, 0, 19, 23, 19, 19, 19, 38, 19, 32, 24, 1, 19, 214, 31, 0, 12, 0})
	f.Add([]byte{15, 12, 25, 0, 25, 1, 25, 2, 25, 3})
	f.Add(
		bytes.Repeat([]byte{0, 1, 1, 2, 4, 3, 5, 4, 6, 5, 7, 6, 8, 7, 9, 8, 10, 9, 11, 10, 12, 11, 13, 12, 14, 13}, 8),
	)
	f.Fuzz(func(t *testing.T, script []byte) {
		l := newLog(t)
		twin := &log{t: t, state: l.state, index: l.index}
		for i := 0; i+1 < len(script) && i < 400; i += 2 {
			before := l.state
			if script[i]%verbs == verbs-1 {
				l.recover("new")
				twin.recover("new")
			} else {
				c := l.verb(script[i], script[i+1])
				l.apply(c)
				twin.apply(c)
				// All voters can still end up drained: a drained node may be the only survivor of a
				// recovery, and a node may register in a drained zone.
				drains := c.GetDrainNode() != nil || c.GetDrainZone() != nil
				if drains && allVotersAreDrained(l.state) && !allVotersAreDrained(before) {
					t.Fatalf("%v drained the last voter", c)
				}
			}
			l.check(before)
		}
		if !bytes.Equal(snapshotBytes(t, l.state), snapshotBytes(t, twin.state)) {
			t.Fatal("the same log gave two states")
		}
		back, err := raftfsm.ReadSnapshot(bytes.NewReader(snapshotBytes(t, l.state)))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(snapshotBytes(t, l.state), snapshotBytes(t, back)) {
			t.Fatal("the state changes in a snapshot round trip")
		}
	})
}

// verbs counts the commands of [log.verb], plus the recovery of a lost cluster.
const verbs = 32

// verb returns a plausible command. kind selects the command, and x its target and arguments.
func (l *log) verb(kind, x byte) *raftlogv1.Command {
	name := []string{"m", "n"}[x%2]
	port := int(x/2)%5 + 1
	if port > 3 {
		port += 900 // its host is a name
	}
	node := string(rune('a' + x%3))
	switch kind % verbs {
	case 15:
		return raise(uint32(x % (raftfsm.Level + 1)))
	case 24:
		if l.kept == nil || x%4 == 0 {
			l.kept = l.backup()
		}
		return restore(l.kept, fmt.Sprint("era-", l.index), x%2 == 1)
	case 16:
		c := configure([]string{
			"announce-hostnames", "resolve-hostnames", "failover-brake", "remove-dead-nodes-after",
		}[x%4], []string{"yes", "NO", "maybe", "70"}[x/4%4])
		c.GetConfigure().Seed = x > 200
		return c
	case 19:
		if l.state.FeatureLevel() >= 15 && x >= 16 {
			return routineVerb(name, x)
		}
		return deliver(l.index-min(l.index, uint64(x%8))+1, uint32(x%3))
	case 25:
		if x > 128 {
			return undrain(node)
		}
		return drain(node, string('p'+rune(x%5)))
	case 27:
		return setProxy(name, []string{"", "10.0.0.1"}[x/2%2], int(x/4)%4,
			[]string{"", "master", "replicas", "nobody"}[x/16%4])
	case 20:
		return monitorImported(name, uint64(x), port, int(x)%4+1, 904, 905)
	}
	m, ok := l.state.Master(name)
	if !ok {
		c := monitor(name, port, "quorum", fmt.Sprint(x%3+1))
		c.GetMonitor().Unverified = x > 128
		return c
	}
	var epoch uint64
	from, to := m.Address, m.Address
	if f := m.Failover; f != nil {
		epoch, from, to = f.Epoch, f.From, f.To
	}
	switch kind % verbs {
	case 30:
		return l.zoneVerb(name, x)
	case 23:
		c := maintain(port, "work")
		c.GetMaintain().End = x > 128
		if x%7 == 6 {
			c.Precondition = &raftlogv1.Precondition{Replaces: new("0 work")}
		}
		return c
	case 28:
		switch x / 10 % 6 {
		case 0:
			return l.endQuarantine(name, port, raftfsm.QuarantineEnd(x/60))
		case 1:
			return set(name, "quarantine", []string{"yes", "no"}[x/60%2])
		case 2:
			return l.branch(name, fmt.Sprint("h", x/60))
		case 3:
			if l.state.FeatureLevel() >= raftfsm.Level && x >= 90 {
				return l.redisUsersVerb(name, port, x)
			}
			return l.guess(name, port)
		case 4:
			if l.state.FeatureLevel() >= 13 {
				return l.detach(name, port, x >= 180)
			}
		case 5:
			if l.state.FeatureLevel() >= 13 && x >= 120 {
				return l.compatibility(name, port, &raftlogv1.Compatibility{
					RedisVersion: fmt.Sprint(x%3, ".0.0"), ValkeyVersion: "8.1.0", Modules: "json", ModulesKnown: true,
					ErrorReplies: int64(x), Exposed: true, Skipped: raftfsm.SkippedWrites(x % 3),
				})
			}
		}
		return l.quarantine(name, port, raftfsm.QuarantineCause(x/40))
	case 0:
		return monitor(name, port)
	case 1:
		c := l.facts(name, port, port+1)
		if x > 200 { // other processes, with a history of their group's own
			for _, f := range c.GetStateFacts().GetInstances() {
				f.RunId, f.ReplId, f.SyncedReplId = fmt.Sprint("run", l.index), "r-"+name, ""
			}
		}
		if l.state.RecordsLinks() && x%4 == 0 {
			c.GetStateFacts().Links = l.link(name, port, x%8 == 0).GetStateFacts().GetLinks()
		}
		return c
	case 2:
		return set(name, "quorum", fmt.Sprint(x%4))
	case 3:
		return set(name, "down-after-milliseconds", fmt.Sprint(int(x)*10))
	case 4:
		return l.down(node, name, port, raftfsm.Cause(x%7+1))
	case 5:
		return l.up(node, name, port)
	case 6:
		return l.down(node, name, int(m.Address.Port), raftfsm.CauseReset)
	case 7:
		return l.begin(name, port, func(b *raftlogv1.BeginFailover) {
			if x > 128 {
				b.Kind = []raftfsm.FailoverKind{raftfsm.KindForced, raftfsm.KindPlanned}[x%2]
			}
			if x%3 == 0 {
				b.Replaces = epoch
			}
			if x%5 == 0 {
				b.LostRunId = "run"
			}
		})
	case 8:
		return switchTo(name, epoch, int(from.Port), int(to.Port))
	case 9:
		return switchTo(name, epoch-uint64(x%2), int(from.Port), port)
	case 10:
		return end(name, epoch, raftlogv1.FailoverOutcome(x%6))
	case 11:
		return &raftlogv1.Command{Op: &raftlogv1.Command_Reset_{Reset_: &raftlogv1.Reset{Pattern: "*"}}}
	case 12:
		return &raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: name}}}
	case 13:
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_Forget{Forget: &raftlogv1.Forget{Name: name, Address: addr(port)}},
		}
	case 17:
		return l.resolve(name, 904+int(x/2)%2, fmt.Sprintf("10.1.0.%d", int(x/2)*3))
	case 18:
		if x%16 == 14 {
			return recordSafeRestart(name, port, x/16%2 == 0)
		}
		if x%16 == 15 {
			return markDrill(name, m.Epoch-uint64(x/16%2))
		}
		if past := m.History; x > 128 && len(past) > 0 {
			return l.correctLoss(name, int(past[0].From.Port), past[0].Epoch, raftlogv1.LossKind(x%5), int64(x%7)-1)
		}
		c := l.correct(name, port, raftlogv1.CorrectionKind(x%4))
		c.GetCorrect().Taken = x > 100
		if x%3 == 1 {
			c.GetCorrect().RevertedBytes = new(int64(x))
		}
		return c
	case 26:
		if x%8 == 7 {
			return l.await(name, port, int64(x))
		}
		if x > 128 {
			return set(name, "fence", []string{"on", "off"}[x%2])
		}
		c := l.fence(name, port)
		c.GetFence().On = x%3 != 0
		c.GetFence().Found = []*raftlogv1.WriteLimits{{Instance: addr(port), ToWrite: uint32(x % 2)}}
		return c
	case 29:
		if x > 200 {
			return set(name, raftfsm.SyncOption, []string{"off", "on", "strict"}[x%3])
		}
		if x > 100 {
			return l.syncSet(name, []int{port}, []int{port + 1})
		}
		return l.syncSet(name, nil, []int{port, port + 1})
	case 21:
		if x%8 == 0 {
			return finishRestore(name, port, "restore")
		}
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_Resume{Resume: &raftlogv1.Resume{Name: name, Adopt: addr(port), Enforce: x > 128}},
		}
	case 22:
		if m.Unverified && x%2 == 1 {
			return l.foundAt(name, port, []string{"", "work"}[x/2%2])
		}
		if x > 224 {
			return pauseForRestore(name, port, "restore")
		}
		if x > 128 {
			return &raftlogv1.Command{Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: name, Reason: "work"}}}
		}
		return &raftlogv1.Command{
			Op: &raftlogv1.Command_Hold{Hold: &raftlogv1.Hold{Name: name, Generation: m.Generation, Reason: "doubt"}},
		}
	}
	return &raftlogv1.Command{
		Op: &raftlogv1.Command_Adopt{
			Adopt: &raftlogv1.Adopt{Master: name, Generation: m.Generation, Address: addr(port)},
		},
	}
}

func allVotersAreDrained(s *raftfsm.State) bool {
	return !slices.ContainsFunc(s.Servers(), func(v raftfsm.Server) bool { return v.Voter && !s.Drained(v.ID) })
}

func (l *log) check(before *raftfsm.State) {
	l.t.Helper()
	if l.state.Epoch() < before.Epoch() {
		l.t.Fatalf("the epoch fell from %d to %d", before.Epoch(), l.state.Epoch())
	}
	if l.state.Delivered().Compare(before.Delivered()) < 0 {
		l.t.Fatalf("the delivered cursor fell from %+v to %+v", before.Delivered(), l.state.Delivered())
	}
	if l.state.FeatureLevel() < 2 &&
		(l.state.Settings() != raftfsm.Settings{BrakePercent: 50} || l.state.Delivered() != raftfsm.Cursor{}) {
		l.t.Fatal("a command of level 2 took effect below it")
	}
	if drained := l.state.DrainedNodes(); len(drained) > 0 && l.state.FeatureLevel() < 4 {
		l.t.Fatalf("the nodes %v are drained at level %d", drained, l.state.FeatureLevel())
	}
	if e := l.state.Cluster().PublicID; e != before.Cluster().PublicID && l.state.Epoch() <= before.Epoch() {
		l.t.Fatalf("era %s does not begin above epoch %d", e, before.Epoch())
	}
	l.checkRoutineRecords()
	voted := slices.DeleteFunc(slices.Collect(l.state.Masters()), func(m *raftfsm.Master) bool {
		return len(m.Votes) == 0
	})
	if got := slices.Collect(l.state.MastersWithVotes()); !slices.Equal(got, voted) {
		l.t.Fatalf("got masters with votes %v, want %v", got, voted)
	}
	for m := range l.state.Masters() {
		if _, removed := l.state.Tombstone(m.Name); removed {
			l.t.Fatalf("%s is monitored but has a tombstone", m.Name)
		}
		l.checkAnnounced(before, m)
		for _, f := range m.History {
			if f.Switched && f.EndedIndex == l.index && l.state.FeatureLevel() >= 3 && f.Loss.Kind == 0 {
				l.t.Fatalf("%s: epoch %d has switched and ended, but has no recorded loss", m.Name, f.Epoch)
			}
		}
		if m.Epoch > l.state.Epoch() {
			l.t.Fatalf("%s has epoch %d, the cluster %d", m.Name, m.Epoch, l.state.Epoch())
		}
		if _, ok := m.Instance(m.Address); !ok {
			l.t.Fatalf("the master of %s is not among its instances: %+v", m.Name, m)
		}
		if f := m.Fence; f != nil && (f.Includes(m.Address) || l.state.FeatureLevel() < 7) {
			l.t.Fatalf("%s at %s is fenced by %v at level %d", m.Name, m.Address, f.Replicas, l.state.FeatureLevel())
		}
		l.checkSyncSet(m)
		for _, in := range m.Instances {
			if in.Quarantine != nil &&
				(in.Addr == m.Address || !m.Options.Quarantine || l.state.FeatureLevel() < 12) {
				l.t.Fatalf("%s must not be quarantined: %+v", in.Addr, m)
			}
			if m.RedisUsers != nil && !m.Options.ReplicateUsers {
				l.t.Fatalf("%s must have no Redis users: %+v", m.Name, m)
			}
			if in.Detached && (in.Addr == m.Address || in.Quarantine != nil || !in.Member) {
				l.t.Fatalf("%s must not be detached: %+v", in.Addr, m)
			}
			if o, ok := l.state.Owner(in.Addr); !ok || o.Name != m.Name {
				l.t.Fatalf("%s of %s is owned by %v", in.Addr, m.Name, o)
			}
			if old, ok := before.Master(m.Name); ok && before.FeatureLevel() >= 5 &&
				before.Cluster().PublicID == l.state.Cluster().PublicID && old.IsMember(in.Addr) &&
				!m.IsMember(in.Addr) {
				l.t.Fatalf("%s does not belong to %s any more: %+v", in.Addr, m.Name, in)
			}
		}
		for _, v := range m.Votes {
			if _, ok := m.Instance(v.Instance); !ok {
				l.t.Fatalf("a vote against a foreign instance: %+v", v)
			}
		}
		if m.InMaintenance(m.Address) {
			l.t.Fatalf("%s: its master %s is in maintenance", m.Name, m.Address)
		}
		if want := l.state.DownVotes(m, m.Address) >= m.Options.Quorum; m.IsODown() != want {
			l.t.Fatalf("%s: objectively down %t with %d votes of %d; want %v", m.Name, m.IsODown(),
				l.state.DownVotes(m, m.Address), m.Options.Quorum, want)
		}
		if old, ok := before.Master(m.Name); ok && old.Epoch > m.Epoch && old.Generation <= m.Generation &&
			m.Generation != l.index {
			l.t.Fatalf("%s: its epoch fell from %d to %d", m.Name, old.Epoch, m.Epoch)
		}
		if old, ok := before.Master(m.Name); ok && old.Failover != nil && m.Failover != nil &&
			old.Failover.Epoch == m.Failover.Epoch && old.Failover.To != m.Failover.To {
			l.t.Fatalf("epoch %d has two candidates: %s, %s", m.Failover.Epoch, old.Failover.To, m.Failover.To)
		}
	}
}

// checkSyncSet checks that a group has an in-sync set exactly in synchronous mode, and that the set
// has only replicas that are in service.
func (l *log) checkSyncSet(m *raftfsm.Master) {
	l.t.Helper()
	if (m.Sync != nil) != m.Options.Synchronous() {
		l.t.Fatalf("%s has the in-sync set %+v with the option %s", m.Name, m.Sync, m.Options.SyncReplication)
	}
	if m.Sync == nil {
		return
	}
	for _, r := range m.Sync.Replicas {
		if m.InstanceRef(r.Addr) == nil || r.Addr == m.Address || m.InMaintenance(r.Addr) {
			l.t.Fatalf("%s must not be in the in-sync set: %+v", r.Addr, m)
		}
	}
}

// checkAnnounced compares a group's announced addresses with those in the previous state.
func (l *log) checkAnnounced(before *raftfsm.State, m *raftfsm.Master) {
	l.t.Helper()
	for _, in := range m.Instances {
		announced := l.state.Announced(in.Addr)
		switch {
		case in.IP != "" && (!in.Addr.IsHostname() || !raftfsm.IsIP(in.IP) || l.state.FeatureLevel() < 2):
			l.t.Fatalf("%s has the address %q", in.Addr, in.IP)
		case l.state.Announced(announced) != announced:
			l.t.Fatalf("%s is announced as %s, which in turn is announced as %s",
				in.Addr, announced, l.state.Announced(announced))
		case announced != in.Addr &&
			(announced.Host != in.IP || announced.Port != in.Addr.Port || l.state.Settings().AnnounceHostnames):
			l.t.Fatalf("%+v is wrongly announced as %s", in, announced)
		case announced == in.Addr && in.IP != "" && !l.state.Settings().AnnounceHostnames:
			l.t.Fatalf("%+v is announced by name; want its IP address", in)
		}
		if old, ok := before.Owner(in.Addr); ok && old.Name == m.Name && before.Announced(in.Addr) != announced &&
			m.Revision != l.index {
			l.t.Fatalf("%s is announced as %s instead of %s, but the revision did not change", in.Addr, announced,
				before.Announced(in.Addr))
		}
	}
	old, ok := before.Master(m.Name)
	from, to := before.Announced(m.Address), l.state.Announced(m.Address)
	if !ok || old.Address != m.Address || from == to {
		return
	}
	for e := range must(l.state.EventsSince(raftfsm.Cursor{Index: l.index - 1, Ordinal: math.MaxUint32 - 1})) {
		if e.Kind == raftfsm.EventSwitch && e.Master == m.Name && e.From == from && e.To == to {
			return
		}
	}
	l.t.Fatalf("the announced address of %s changed from %s to %s without a switch event", m.Name, from, to)
}
