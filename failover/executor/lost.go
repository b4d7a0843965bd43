package executor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// keepTimeout is for how long a master waits to be demoted, at most, until the writes that this costs it are kept.
const keepTimeout = time.Second

var (
	errNoWrites          = errors.New("there are no lost writes")
	errDivergenceUnknown = errors.New("the point at which it diverged from the master is unknown, because one of them restarted or both were promoted since")
)

// lostWrites are the writes that a master loses by being demoted.
type lostWrites struct {
	redisconn.Writes
	// file is where they are kept, deletionsFile where those to keys that were deleted in the end are; "" for nowhere.
	file, deletionsFile string
	// err is why they are not kept, or not all of them.
	err error
}

// keepTask is the work of keeping them. Where the disk is slow it outlasts keepLimit.
type keepTask struct {
	limited bool // the instance's min-replicas-to-write was changed
	done    chan struct{}
	text    string
	files   raftfsm.KeptFiles
	// complete is set if all of the writes are in files.
	complete bool
}

// keepWrites stops the writes of a master that is about to be demoted, and keeps those that the committed one never had. It returns once that is done, or
// keepLimit has passed.
func (d *duties) keepWrites(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, c Conn, old, master *detector.Info) *keepTask {
	ctx, cancel := context.WithTimeout(ctx, keepTimeout)
	k := &keepTask{done: make(chan struct{})}
	f := lastSwitchFrom(m, a)
	offset, earlier, known := lineage.LostWritesOffset(m, f, old, master)
	var unstopped error
	if known {
		if old.Offset >= offset {
			_ = c.MarkDatabase(ctx, old.Database) // else it is reported as unknown
		}
		k.limited, unstopped = d.stopWrites(ctx, m, a, c)
	}
	d.workers.Go(func() {
		defer cancel()
		defer close(k.done)
		var l lostWrites
		switch {
		case known:
			l = d.saveWrites(ctx, m, a, redisconn.Place{ReplID: old.ReplID, Offset: offset, Earlier: earlier, Database: old.Database})
		case f == nil || f.LostRunID != old.RunID: // else it came back without its data, and the new master has that
			l.err = errDivergenceUnknown
		}
		if l.err == nil && l.Commands+l.Deletions > 0 && unstopped != nil {
			l.err = fmt.Errorf("its writes could not be stopped: %w", unstopped)
		}
		k.complete = l.err == nil && l.Commands+l.Deletions > 0
		k.files = l.files()
		if k.text = l.describe(d.e.o.Cluster.State().NodeName(d.e.o.Cluster.Self())); k.text != "" {
			d.e.o.Log.Warn("lost writes of a demoted master", "master", m.Name, "instance", a.String(), "kept", k.text)
		}
	})
	<-ctx.Done()
	return k
}

// diskTimeout is for how long the work on a group waits for the disk of this node.
const diskTimeout = 5 * time.Second

// wait says in words what is kept, once the file is written or diskLimit has passed; "" where nothing is lost.
func (k *keepTask) wait() string {
	if k == nil {
		return ""
	}
	select {
	case <-k.done:
		return k.text
	case <-time.After(diskTimeout):
		return "not yet: the leader's disk does not respond; see that node's log for the result"
	}
}

// savedFiles lists the files that the task wrote. It returns none if the task has not finished.
func (k *keepTask) savedFiles() raftfsm.KeptFiles {
	if k == nil {
		return raftfsm.KeptFiles{}
	}
	select {
	case <-k.done:
		return k.files
	default:
		return raftfsm.KeptFiles{}
	}
}

// savedAll reports whether the task has finished and has saved every write that the master never had.
func (k *keepTask) savedAll() bool {
	if k == nil {
		return false
	}
	select {
	case <-k.done:
		return k.complete
	default:
		return false
	}
}

// allowWrites lets clients go on. A replica whose writes are stopped does not take its master's either.
func (d *duties) allowWrites(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, c Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.e.o.Deadline)
	defer cancel()
	if err := c.Unpause(ctx); err != nil {
		d.e.o.Log.Debug("not unpaused", "master", m.Name, "instance", a.String(), "error", err)
	}
}

// unreachableMinReplicas is a min-replicas-to-write that no master comes up to.
const unreachableMinReplicas = 1000

// stopWrites has the writes of clients wait until they are disconnected. Where Redis cannot do that, before 6.2, or not for us, it refuses them by its
// min-replicas-to-write, and limited is true. Like the option fence this commits first what the instance had, which it gets back as a replica.
func (d *duties) stopWrites(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, c Conn) (limited bool, err error) {
	refused, err := splitRefusal(c.PauseWrites(ctx, keepTimeout+d.e.o.Deadline+pauseSlack))
	if refused == nil {
		return false, err
	}
	if _, known := m.LimitsOf(a); !known {
		own, err := d.getLimits(ctx, c)
		if err == nil {
			found := &raftlogv1.WriteLimits{Instance: a.Proto(), ToWrite: own.ToWrite, MaxLag: own.MaxLag}
			err = d.commitLimits(ctx, m, m.Fence, []*raftlogv1.WriteLimits{found}, nil)
		}
		if err != nil {
			return false, fmt.Errorf("%w; %w", refused, err)
		}
	}
	return true, d.setLimits(ctx, c, raftfsm.WriteLimits{ToWrite: unreachableMinReplicas, MaxLag: 10})
}

// saveWrites writes them into a file. Its name tells one loss from another: a second attempt to demote the instance finds the same writes again, and more.
func (d *duties) saveWrites(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, p redisconn.Place) (l lostWrites) {
	epoch := m.Epoch
	if f := lastSwitchFrom(m, a); f != nil {
		epoch = f.Epoch
	}
	c, err := d.dial(ctx, m, a)
	if err != nil {
		return lostWrites{err: err}
	}
	defer func() { _ = c.Close() }()
	name := fmt.Sprintf("%s-%d-%s-%d-%d", m.Name, epoch, a.Host, a.Port, p.Offset)
	var deletions bytes.Buffer
	l.file, err = d.e.o.Keep(fileName(name), func(out io.Writer) error {
		l.Writes, l.err = c.ReadWrites(ctx, p, out, &deletions)
		if l.Commands == 0 {
			return errNoWrites
		}
		return nil
	})
	if err != nil && !errors.Is(err, errNoWrites) {
		l.err = err
		return l
	}
	if deletions.Len() > 0 {
		l.deletionsFile, err = d.e.o.Keep(fileName(name+"-deletions"), func(out io.Writer) error {
			_, err := deletions.WriteTo(out)
			return err
		})
		l.err = cmp.Or(l.err, err)
	}
	return l
}

// maxFileName bounds a file's name in bytes: file systems take 255.
const maxFileName = 200

// fileName is a name with what file systems and shells do not take replaced.
func fileName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.L, unicode.M, unicode.N) || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, name)
	return strings.ToValidUTF8(name[max(0, len(name)-maxFileName):], "") + ".resp" // without half a character
}

func (l lostWrites) files() raftfsm.KeptFiles {
	paths := slices.DeleteFunc([]string{sanitize(l.file), sanitize(l.deletionsFile)}, func(path string) bool { return path == "" })
	return raftfsm.KeptFiles{Paths: paths, DatabaseUnknown: l.Unselected > 0}
}

// describe returns what history says of them; "" where none are lost.
func (l lostWrites) describe(node string) string {
	var clauses []string
	if l.file != "" {
		clauses = append(clauses, fmt.Sprintf("%d commands, %d bytes, on %s in %s", l.Commands, l.Bytes, node, l.file))
	}
	if l.deletionsFile != "" {
		clauses = append(clauses, fmt.Sprintf("%d commands for keys that were later deleted, on %s in %s", l.Deletions, node, l.deletionsFile))
	}
	switch {
	case len(clauses) == 0 && l.err == nil:
		return ""
	case len(clauses) == 0:
		return "none: " + l.err.Error()
	}
	if l.Unselected > 0 {
		clauses = append(clauses, frozen.DatabaseUnknown(l.Unselected))
	}
	if l.err != nil {
		clauses = append(clauses, "the rest could not be saved: "+l.err.Error())
	}
	return frozen.KeptWrites(clauses)
}

// keptSuffix adds that to what is said of a demotion.
func keptSuffix(kept string) string {
	if kept == "" {
		return ""
	}
	return "; lost writes kept: " + kept
}
