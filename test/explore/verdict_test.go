package main

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// newTestGroup returns a group without processes. Its instances are A and B, and A is recorded as the master.
func newTestGroup(option ...string) *group {
	g := &group{exceptions: map[exception]bool{}}
	g.story = story{safetyOption: option, instances: []instanceSetup{{priority: 100}, {priority: 100}}}
	g.ledger.synchronous = g.story.hasOption("sync-replication")
	g.instances = []*instance{{group: g, name: "A", host: "a"}, {group: g, name: "B", host: "b"}}
	g.master = g.instances[0]
	return g
}

// writeFor lets A acknowledge the writes of a period that ends now, and returns them.
func (g *group) writeFor(period time.Duration) contents {
	written, now := contents{}, time.Now()
	for age := period - writeInterval; age >= 0; age -= writeInterval {
		w := g.ledger.newWrite()
		w.ackedAt, written[w.id] = now.Add(-age), true
		g.instances[0].acknowledge(w)
	}
	return written
}

func expectKeys[K ~string, V any](t *testing.T, got map[K]V, want ...K) {
	t.Helper()
	if slices.Sort(want); !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
		t.Errorf("got %v, want %q", got, want)
	}
}

func TestEveryOverwrittenWriteHasAVerdictOrAnException(t *testing.T) {
	const short, long = 8 * time.Second, 20 * time.Second
	synchronous := []string{"sync-replication", "on"}
	for name, tc := range map[string]struct {
		option                       []string
		period                       time.Duration
		partitioned, switchover      bool
		restarted, replicated, saved bool
		verdicts                     []verdict
		exceptions                   []exception
	}{
		"a failover":        {period: short, exceptions: []exception{shortTail}},
		"a switchover":      {period: short, switchover: true, verdicts: []verdict{destroyed}},
		"synchronous mode":  {period: short, option: synchronous, verdicts: []verdict{destroyed}},
		"a long lag":        {period: long, verdicts: []verdict{destroyed}, exceptions: []exception{shortTail}},
		"a short partition": {period: short, partitioned: true, exceptions: []exception{shortTail}},
		"a short partition in synchronous mode": {
			period: short, partitioned: true, option: synchronous, verdicts: []verdict{unsaved},
		},
		"a long partition, although a failover ends it": {
			period: long, partitioned: true, verdicts: []verdict{unsaved}, exceptions: []exception{shortTail},
		},
		"a long partition with a file": {
			period: long, partitioned: true, saved: true, exceptions: []exception{savedInFile},
		},
		"a long partition and a restart": {
			period: long, partitioned: true, restarted: true,
			verdicts: []verdict{destroyed}, exceptions: []exception{shortTail},
		},
		"a long partition whose writes were replicated later": {
			period: long, partitioned: true, replicated: true,
			verdicts: []verdict{destroyed}, exceptions: []exception{shortTail},
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newTestGroup(tc.option...)
			g.master.partitioned = tc.partitioned
			written := g.writeFor(tc.period)
			if !tc.switchover {
				g.ledger.acceptTail("A", time.Now())
			}
			a, b := reading{name: "A", contents: written, afterFault: tc.restarted}, reading{name: "B"}
			if tc.replicated {
				b.contents = written
			}
			g.ledger.compare([]reading{a, b}, time.Now())
			g.ledger.compare([]reading{{name: "A"}, {name: "B"}}, time.Now())
			if !tc.saved {
				written = nil
			}
			found := verdicts{}
			g.judgeCourse(written, found)
			expectKeys(t, found, tc.verdicts...)
			expectKeys(t, g.exceptions, tc.exceptions...)
		})
	}
}

func TestOneVerdictHidesNoOther(t *testing.T) {
	g := newTestGroup()
	g.writeFor(time.Second)
	g.ledger.compare([]reading{{name: "A"}, {name: "B"}}, time.Now())
	g.undoneBy, g.reversedOn = "B", "A"
	found := verdicts{}
	held := &sentinelv1.Master{Hold: &sentinelv1.Pause{Since: timestamppb.Now()}}
	g.judge(ending{record: held}, found)
	g.judgeCourse(nil, found)
	expectKeys(t, found, destroyed, reversed, stuck, needless, undone)
}

func TestOnlyOwnRecordsExcuseAnOutage(t *testing.T) {
	held := &sentinelv1.Master{Hold: &sentinelv1.Pause{Since: timestamppb.Now()}}
	fence := []string{"fence", "on"}
	for name, tc := range map[string]struct {
		option            []string
		record            *sentinelv1.Master
		differs, unproven bool
		want              []verdict
	}{
		"default options":                  {unproven: true, want: []verdict{stuck}},
		"a hold that protects a write":     {record: held, differs: true},
		"a hold that protects nothing":     {record: held, want: []verdict{stuck, needless}},
		"the fence, and a lagging replica": {option: fence, unproven: true},
		"the fence, and a replica in sync": {option: fence, want: []verdict{stuck}},
	} {
		t.Run(name, func(t *testing.T) {
			g := newTestGroup(tc.option...)
			g.ackedAt, g.master.unprovenAt = time.Now().Add(-time.Minute), time.Now()
			if tc.differs {
				g.instances[1].differedAt = time.Now()
			}
			if tc.unproven {
				g.instances[1].unprovenAt = g.ackedAt
			}
			found := verdicts{}
			g.judge(ending{record: tc.record}, found)
			expectKeys(t, found, tc.want...)
			if excused := g.exceptions[operatorWait]; excused != (tc.want == nil) {
				t.Errorf("the wait counts as an exception: %t", excused)
			}
		})
	}
}

func TestFailedRestoreNeedsADocumentedReason(t *testing.T) {
	empty, full := newTestGroup(), newTestGroup()
	full.backedUp = contents{0: true}
	for g, want := range map[*group][]verdict{empty: nil, full: {unrestored}} {
		g.judgeFailedRestore(errors.New("refused"))
		found := verdicts{}
		g.judgeCourse(nil, found)
		expectKeys(t, found, want...)
	}
	expectKeys(t, empty.exceptions, restoreRefused)
}

func TestVerdictsThatFailARun(t *testing.T) {
	fenced := story{safeRestarts: true, safetyOption: []string{"fence", "on"}}
	for _, v := range allVerdicts {
		for _, s := range []story{{safeRestarts: true}, fenced, {}} {
			r := report{out: io.Discard}
			r.add(result{story: s, verdicts: verdicts{v: "a reason"}})
			if err, tolerated := r.finish(), v == destroyed && !s.safeRestarts; (err == nil) != tolerated {
				t.Errorf("%s with %s: got %v", v, s.class(), err)
			}
		}
	}
}

func TestStoryThatNeedsAQuarantineToleratesNothingElse(t *testing.T) {
	for _, v := range allVerdicts {
		r := report{out: io.Discard}
		r.add(result{story: story{safeRestarts: true, needsQuarantine: true}, verdicts: verdicts{v: "a reason"}})
		if err := r.finish(); (err == nil) != (v == needless) {
			t.Errorf("%s: got %v", v, err)
		}
	}
}

func TestRepointThatIsTakenBack(t *testing.T) {
	const master = "127.1.0.2:6379"
	line := func(address string) string { return "7:S * REPLICAOF " + address + " enabled (user request)\n" }
	for log, want := range map[string]bool{
		line(master) + line(unusedAddress):           true,
		line(unusedAddress) + line(master):           false,
		line("127.1.0.3:6379") + line(unusedAddress): false,
	} {
		for split := range len(log) {
			var r repoints
			first := r.scan([]byte(log[:split]), master)
			if got := r.scan([]byte(log[r.offset:]), master) || first; got != want {
				t.Fatalf("got %t for %q, with a first reading of %d bytes", got, log, split)
			}
		}
	}
}

func TestOnlyStoredValuesInAFileCountAsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "writes.resp")
	file := "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\n007\r\n*4\r\n$4\r\nLREM\r\n$1\r\nq\r\n$1\r\n1\r\n$1\r\n8\r\n"
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	saved := contents{}
	if err := saved.addFile(path); err != nil || !maps.Equal(saved, contents{7: true}) {
		t.Errorf("got %v and %v, want only write 7", saved, err)
	}
}
