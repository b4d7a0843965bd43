package raftfsm_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"runtime"
	"testing"
	"time"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// maxMasters is the number of masters that a cluster is designed for.
const maxMasters = 10_000

// BenchmarkState measures the memory of masters with two replicas each.
func BenchmarkState(b *testing.B) {
	heap := func() uint64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for b.Loop() {
		before := heap()
		data := snapshotBytes(b, stateWithMasters(b, maxMasters))
		s, err := raftfsm.ReadSnapshot(bytes.NewReader(data))
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(heap()-before)/maxMasters/1024, "KiB/master")
		runtime.KeepAlive(s)
	}
}

func BenchmarkWriteSnapshot(b *testing.B) {
	s := stateWithMasters(b, maxMasters)
	size := len(snapshotBytes(b, s))
	for b.Loop() {
		if err := raftfsm.WriteSnapshot(io.Discard, s); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(size)/(1<<20), "MiB")
}

// BenchmarkDigest measures the work that each node does for one comparison of the states.
func BenchmarkDigest(b *testing.B) {
	s := stateWithMasters(b, maxMasters)
	for b.Loop() {
		if err := raftfsm.WriteSnapshot(sha256.New(), s); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkReadSnapshot reads a snapshot with the maximum number of masters, and one with few
// masters and a full archive.
func BenchmarkReadSnapshot(b *testing.B) {
	for _, c := range []struct {
		name               string
		masters, failovers int
	}{{"masters", maxMasters, 0}, {"failovers", 500, 10_000}} {
		b.Run(c.name, func(b *testing.B) {
			l := newLog(b)
			l.state = stateWithMasters(b, c.masters)
			l.index = l.state.Index()
			for i := range c.failovers {
				l.abortOne(i, c.masters)
			}
			data := snapshotBytes(b, l.state)
			for b.Loop() {
				if _, err := raftfsm.ReadSnapshot(bytes.NewReader(data)); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(len(data))/(1<<20), "MiB")
		})
	}
}

// abortOne begins and aborts a failover of one of the masters.
func (l *log) abortOne(i, masters int) {
	name := fmt.Sprintf("master-%05d", i%masters)
	m, _ := l.state.Master(name)
	epoch := l.applyUnchecked(l.begin(name, 0, func(f *raftlogv1.BeginFailover) {
		f.Kind, f.Candidate = raftfsm.KindForced, m.Replicas()[0].Addr.Proto()
		for _, in := range m.Replicas() {
			f.Candidates = append(f.Candidates,
				&raftlogv1.Candidate{Address: in.Addr.Proto(), RunId: in.RunID, Detail: fmt.Sprintf("%200d", i)})
		}
	})).Epoch
	l.applyUnchecked(end(name, epoch, raftfsm.OutcomeAborted))
}

// BenchmarkEndFailover ends failovers when the masters' latest records alone exceed the archive's
// limit.
func BenchmarkEndFailover(b *testing.B) {
	l := newLog(b)
	l.state = stateWithMasters(b, maxMasters)
	l.index = l.state.Index()
	for i := range maxMasters {
		l.abortOne(i, maxMasters)
	}
	for i := 0; b.Loop(); i++ {
		l.abortOne(i, maxMasters)
	}
}

// BenchmarkRack measures what the entries cost each node when a rack failure takes down 500 of
// 1,500 masters: a node's report about all of them, and the beginning, switch, one step and end of
// each failover.
func BenchmarkRack(b *testing.B) {
	const masters, lost = 1500, 500
	whole := stateWithMasters(b, masters)
	node := func(l *log, id string) uint64 {
		n, _ := l.state.Node(id)
		return n.ReportBase
	}
	var took [4]time.Duration
	for b.Loop() {
		b.StopTimer()
		l := newLog(b)
		l.state, l.index = whole, whole.Index()
		for _, id := range []string{"a", "b", "c"} {
			l.applyUnchecked(&raftlogv1.Command{
				Op: &raftlogv1.Command_RegisterNode{
					RegisterNode: &raftlogv1.RegisterNode{RaftId: id, NodeId: id, MaxLevel: raftfsm.Level},
				},
			})
		}
		l.state = raftfsm.ApplyServers(l.state, l.index+1,
			[]raftfsm.Server{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}})
		l.index++
		each := func(do func(m *raftfsm.Master) *raftlogv1.Command) time.Duration {
			var sum time.Duration
			for i := range lost {
				m, _ := l.state.Master(fmt.Sprintf("master-%05d", 3*i))
				c := do(m)
				begun := time.Now()
				l.applyUnchecked(c)
				sum += time.Since(begun)
			}
			return sum
		}
		b.StartTimer()
		for _, id := range []string{"a", "b", "c"} {
			r := &raftlogv1.Report{Node: id, Base: node(l, id)}
			for i := range lost {
				m, _ := l.state.Master(fmt.Sprintf("master-%05d", 3*i))
				r.Down = append(r.Down, &raftlogv1.Verdict{
					Master: m.Name, Instance: m.Address.Proto(), Generation: m.Generation,
					Cause: raftlogv1.Cause_CAUSE_REFUSED, SinceMs: 1,
				})
			}
			begun := time.Now()
			l.applyUnchecked(&raftlogv1.Command{Op: &raftlogv1.Command_Report{Report: r}})
			took[0] += time.Since(begun)
		}
		took[1] += each(func(m *raftfsm.Master) *raftlogv1.Command {
			return l.begin(m.Name, 0, func(f *raftlogv1.BeginFailover) {
				f.Candidate = m.Replicas()[0].Addr.Proto()
				for _, in := range m.Replicas() {
					f.Candidates = append(f.Candidates, &raftlogv1.Candidate{Address: in.Addr.Proto(), RunId: in.RunID})
				}
			})
		})
		took[2] += each(func(m *raftfsm.Master) *raftlogv1.Command {
			f := m.Failover
			return &raftlogv1.Command{Op: &raftlogv1.Command_SwitchMaster{SwitchMaster: &raftlogv1.SwitchMaster{
				Master: m.Name, Epoch: f.Epoch, From: f.From.Proto(), To: f.To.Proto(), Offset: 100,
			}}}
		})
		took[3] += each(func(m *raftfsm.Master) *raftlogv1.Command {
			return end(m.Name, m.Failover.Epoch, raftfsm.OutcomeCompleted)
		})
	}
	for i, name := range []string{"report", "begin", "switch", "end"} {
		n := lost
		if i == 0 {
			n = 3 * lost
		}
		b.ReportMetric(float64(took[i].Microseconds())/float64(b.N*n), "µs/"+name)
	}
}
