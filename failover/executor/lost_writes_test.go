package executor

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakeredis"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// lostStream fakes the replication stream, which simulated servers do not have, and the disk that
// lost writes are saved to.
type lostStream struct {
	read func(ctx context.Context, p redisconn.StreamPosition, out, deletions io.Writer) (redisconn.Writes, error)
	keep func(name string, write func(io.Writer) error) (string, error)
}

// streaming is a connection over which a stream is read.
type streaming struct {
	*redisconn.Conn
	stream *lostStream
}

func (s streaming) ReadWrites(
	ctx context.Context,
	p redisconn.StreamPosition,
	out, deletions io.Writer,
) (redisconn.Writes, error) {
	if s.stream == nil {
		return redisconn.Writes{}, errors.New("the simulated server has no backlog")
	}
	return s.stream.read(ctx, p, out, deletions)
}

// A partitioned master accepted writes. They are saved before the resync erases them, and any
// failure to save them delays the demotion by at most a second.
func TestLostWritesAreSavedBeforeTheDemotion(t *testing.T) {
	tier.Extended(t)
	const text = "set a 1"
	whole := func(_ context.Context, _ redisconn.StreamPosition, out, _ io.Writer) (redisconn.Writes, error) {
		_, err := io.WriteString(out, text)
		return redisconn.Writes{Commands: 2, Bytes: int64(len(text))}, err
	}
	full := errors.New("no space left on device")
	for _, c := range []struct {
		name    string
		version string
		deny    []string
		read    func(ctx context.Context, p redisconn.StreamPosition, out, deletions io.Writer) (redisconn.Writes,
			error)
		disk func() error
		// history is the beginning of the text in the failover history, and file is set if a file is
		// expected.
		history string
		file    bool
		wait    time.Duration
	}{
		{"all", "7.0.15", nil, whole, nil, "2 commands, 7 bytes, on node-a in /lost/m-1-10.0.0.1-6379-", true, 0},
		{
			"Redis before 6.2", "6.0.16", nil, whole, nil,
			"2 commands, 7 bytes, on node-a in /lost/m-1-10.0.0.1-6379-", true, 0,
		},
		{
			"no permission to stop writes", "6.0.16",
			[]string{"config"},
			whole, nil, "none: its writes could not be stopped", false, 0,
		},
		{"not all", "7.0.15", nil, func(ctx context.Context, p redisconn.StreamPosition, out, deletions io.Writer) (redisconn.Writes, error) {
			kept, _ := whole(ctx, p, out, deletions)
			kept.UnknownDatabase = 1
			<-ctx.Done()
			return kept, ctx.Err()
		}, nil, "2 commands, 7 bytes, on node-a in /lost/m-1-10.0.0.1-6379-", true, 5 * time.Second},
		{"none", "7.0.15", nil, func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
			return redisconn.Writes{}, errors.New("NOPERM")
		}, nil, "none: NOPERM", false, 0},
		{"only keys that expired", "7.0.15", nil, func(_ context.Context, _ redisconn.StreamPosition, _, deletions io.Writer) (redisconn.Writes, error) {
			_, err := io.WriteString(deletions, text)
			return redisconn.Writes{Deletions: 3}, err
		}, nil, "3 commands for keys that were later deleted, on node-a in /lost/m-1-10.0.0.1-6379-", true, 0},
		{"nothing was lost", "7.0.15", nil, func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
			return redisconn.Writes{}, nil
		}, nil, "", false, 0},
		{"a full disk", "7.0.15", nil, whole, func() error { return full }, "none: no space left on device", false, 0},
		{"a slow disk", "7.0.15", nil, whole, func() error {
			time.Sleep(2500 * time.Millisecond)
			return nil
		}, "2 commands, 7 bytes, on node-a in /lost/m-1-10.0.0.1-6379-", true, time.Second},
	} {
		for _, fence := range []string{"off", "on"} {
			t.Run(c.name+", fence "+fence, func(t *testing.T) {
				play(t, func(t *testing.T, w *harness) {
					all := w.redis(2, "keep-lost-writes", "on", "fence", fence, "quarantine", "no")
					old := all[0]
					old.SetVersion(c.version)
					files := map[string]string{}
					var began time.Time
					w.lost = &lostStream{
						read: func(ctx context.Context, p redisconn.StreamPosition, out, deletions io.Writer) (redisconn.Writes, error) {
							began = time.Now()
							is := old.State()
							if promoted := w.net.Instance(w.master().Address).State(); p.ReplID != is.ReplID ||
								p.Offset != promoted.Second || p.Earlier < 0 || p.Earlier >= p.Offset {
								t.Errorf("the read starts at the wrong position %+v; the master is %+v", p, promoted)
							}
							if !is.Master || is.TakesWrites {
								t.Errorf("the stream is read while the old master is in the wrong state: %+v", is)
							}
							return c.read(ctx, p, out, deletions)
						},
						keep: func(name string, write func(io.Writer) error) (string, error) {
							var b bytes.Buffer
							if err := write(&b); err != nil {
								return "", err
							}
							if c.disk != nil {
								if err := c.disk(); err != nil {
									return "", err
								}
							}
							files["/lost/"+name] = b.String()
							return "/lost/" + name, nil
						},
					}
					old.Deny(c.deny...)
					w.lead("a", nil)
					w.partition(all)
					w.until("demoted", 30*time.Second, func() bool { return !old.State().Master })
					if began.IsZero() != (c.deny != nil) {
						t.Errorf("the read began at %v; want one only if the writes are stopped", began)
					}
					if took := time.Since(began); c.deny == nil &&
						(took < c.wait || took > c.wait+100*time.Millisecond) {
						t.Errorf("demoted %v after the read of lost writes began, want %v", took, c.wait)
					}
					w.until("converged", 30*time.Second, w.converged)
					w.pass(20 * time.Second)
					history := w.last().Kept
					if !strings.HasPrefix(history, c.history) || (history == "") != (c.history == "") ||
						(len(files) == 1) != c.file {
						t.Errorf("got the history %q and the files %v; want %q", history, files, c.history)
					}
					for name, has := range files {
						if has != text || !strings.Contains(history, " in "+name) {
							t.Errorf("%s contains %q, and the history is %q; want the writes and the path",
								name, has, history)
						}
					}
					want := raftfsm.KeptFiles{
						Paths: slices.Collect(maps.Keys(files)), DatabaseUnknown: c.name == "not all",
					}
					if got := w.last().KeptFiles; !slices.Equal(got.Paths, want.Paths) ||
						got.DatabaseUnknown != want.DatabaseUnknown {
						t.Errorf("KeptFiles = %+v; want %+v", got, want)
					}
					if reported := fmt.Sprint(w.corrections()); !strings.Contains(reported, c.history) {
						t.Errorf("got the events %s; want %q in them", reported, c.history)
					}
					if got := limits(old); c.deny == nil && got != "0 10" && got != " " {
						t.Errorf("it has limits %s; want its own again", got)
					}
					if s := old.State(); s.Paused {
						t.Error("its writes are still paused")
					}
				})
			})
		}
	}
}

// The demotion waits for a slow link. It does not wait for a slow disk, so the old master is then quarantined at first.
func TestQuarantineEndsOnceLostWritesAreSaved(t *testing.T) {
	const slow = 2500 * time.Millisecond
	for name, delay := range map[string]struct{ link, disk time.Duration }{
		"slow link": {link: slow},
		"slow disk": {disk: slow},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, func(t *testing.T, w *harness) {
				all := w.redis(1, "keep-lost-writes", "on")
				w.lost = &lostStream{
					read: func(ctx context.Context, _ redisconn.StreamPosition, _, _ io.Writer) (redisconn.Writes, error) {
						time.Sleep(delay.link)
						return redisconn.Writes{Commands: 2}, ctx.Err()
					},
					keep: func(name string, write func(io.Writer) error) (string, error) {
						defer time.Sleep(delay.disk)
						return name, write(io.Discard)
					},
				}
				w.lead("a", nil)
				w.diverge(all)
				all[0].Heal()
				wasQuarantined := false
				w.until("converged", 30*time.Second, func() bool {
					quarantined := w.master().Quarantined(addr(1))
					wasQuarantined = wasQuarantined || quarantined
					return !quarantined && w.converged()
				})
				if want := delay.disk > 0; wasQuarantined != want {
					t.Errorf("the old master was quarantined: %t; want %t", wasQuarantined, want)
				}
			})
		})
	}
}

// partition isolates a master that keeps accepting writes, and reconnects it once it has been
// replaced.
func (w *harness) partition(all []*fakeredis.Instance) {
	w.t.Helper()
	w.pass(10 * time.Second)
	all[0].Write(100) // these writes reach the replicas
	w.pass(time.Second)
	all[0].Drop()
	for _, r := range all[1:] {
		r.CutLink(true)
	}
	all[0].Write(500)
	w.until("switched", 30*time.Second, func() bool { return w.master().Address != addr(1) })
	for _, r := range all[1:] {
		r.CutLink(false)
	}
	all[0].Write(500)
	all[0].Heal()
}

// A leader that dies while it reads lost writes leaves behind a master that rejects writes. The
// next leader reads them again, and restores the settings.
func TestLostWritesAreReadByTheNextLeader(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(2, "keep-lost-writes", "on")
		all[0].SetVersion("6.0.16")
		var end context.CancelFunc
		var reads atomic.Int32
		w.lost = &lostStream{
			read: func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
				if reads.Add(1) == 1 {
					w.depose()
					end()
				}
				return redisconn.Writes{Commands: 2}, nil
			},
			keep: func(name string, write func(io.Writer) error) (string, error) { return name, write(io.Discard) },
		}
		end = w.lead("a", nil)
		w.partition(all)
		w.until("read", 30*time.Second, func() bool { return reads.Load() == 1 })
		w.pass(5 * time.Second)
		if s := all[0].State(); !s.Master || s.TakesWrites || limits(all[0]) != "1000 10" {
			t.Errorf("got %+v, limits %s; want a master that refuses writes", s, limits(all[0]))
		}
		w.lead("b", nil)
		w.until("converged", 30*time.Second, w.converged)
		w.pass(20 * time.Second)
		if got := limits(all[0]); reads.Load() != 2 || got != "0 10" || !strings.Contains(w.last().Kept, "on node-b") {
			t.Errorf("got %d reads, limits %s and the history %q; want 2, the original limits, and node-b",
				reads.Load(), got, w.last().Kept)
		}
	})
}

// Duties returns only after all of its work has finished, including a write to a disk that hangs.
func TestDutiesWaitsForPendingDiskWrites(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "keep-lost-writes", "on")
		release, written := make(chan struct{}), false
		w.lost = &lostStream{
			read: func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
				return redisconn.Writes{Commands: 2}, nil
			},
			keep: func(name string, write func(io.Writer) error) (string, error) {
				<-release
				written = true
				return name, write(io.Discard)
			},
		}
		o, end := w.newLeadership("a", nil)
		ended := func() bool {
			o.e.mu.Lock()
			defer o.e.mu.Unlock()
			return len(o.e.lastInputs) == 0
		}
		w.partition(all)
		w.until("demoted", 30*time.Second, func() bool { return !all[0].State().Master })
		end()
		w.pass(time.Minute)
		if ended() {
			t.Error("Duties returned before the file was written")
		}
		close(release)
		w.pass(time.Second)
		if !ended() || !written {
			t.Errorf("ended %t, file written %t; want both", ended(), written)
		}
	})
}

func TestLostWritesAreNotReadIfTheOptionIsOff(t *testing.T) {
	play(t, func(t *testing.T, w *harness) {
		all := w.redis(1, "keep-lost-writes", "off")
		w.lost = &lostStream{
			read: func(context.Context, redisconn.StreamPosition, io.Writer, io.Writer) (redisconn.Writes, error) {
				t.Error("lost writes were read, although keep-lost-writes is off")
				return redisconn.Writes{}, nil
			},
		}
		w.lead("a", nil)
		w.pass(10 * time.Second)
		all[0].Drop()
		all[0].Write(500)
		w.until("switched", 30*time.Second, func() bool { return w.master().Address == addr(2) })
		all[0].Heal()
		w.until("converged", 30*time.Second, w.converged)
		w.pass(20 * time.Second)
		if f := w.last(); f.Kept != "" || f.Loss.Kind != raftfsm.LossExact {
			t.Errorf("got %+v; want an exact loss and nothing kept", f)
		}
	})
}
