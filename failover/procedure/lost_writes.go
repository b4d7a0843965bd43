package procedure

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
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// keepTimeout is the longest that the demotion of a master waits for the file, if its lost writes have been read.
	keepTimeout = time.Second
	// roundTripsPerSave covers stopping the writes, and reading them on a new connection.
	roundTripsPerSave = 15
)

var (
	errNoWrites          = errors.New("there are no lost writes")
	errDivergenceUnknown = errors.New(
		"the point at which it diverged from the master is unknown, because one of them has restarted",
	)
)

// lostWrites describes the writes that a master loses through its demotion.
type lostWrites struct {
	redisconn.Writes
	// file is the path of the saved writes. deletionsFile has the writes to keys that were later
	// deleted. Each is "" if there is no such file.
	file, deletionsFile string
	// err is why some or all of the writes were not saved.
	err error
}

// keepTask is the background task that saves lost writes. With a slow disk, it can outlast
// keepTimeout. Its methods accept a nil receiver.
type keepTask struct {
	limited bool // the instance's min-replicas-to-write was changed
	// marked is the size of the message that the leader has added to the stream.
	marked int64
	// pausedUntil is the earliest time at which the write pause expires.
	pausedUntil time.Time
	done        chan struct{}
	text        string
	files       raftfsm.KeptFiles
	// complete is set if the files have every write that the committed master does not have, which may be none.
	complete bool
}

// keepWrites stops writes on a master that is about to be demoted, and starts to save the writes
// that the committed master never had. It does neither if the point of divergence is unknown. It
// returns when the task is done, or keepTimeout after the end of the reading. The caller must then call allowWrites.
func (x *execution) keepWrites(
	ctx context.Context,
	v observed.View,
	a raftfsm.Addr,
	c Conn,
	old *detector.Info,
) *keepTask {
	m := v.Master
	saving, endSaving := x.clock.WithTimeout(ctx, x.saveTimeout(a))
	reading, endReading := context.WithCancel(saving)
	defer endReading()
	// A timeout would make c unusable for the demotion, so keepTimeout must not apply to its commands.
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	k := &keepTask{done: make(chan struct{}), pausedUntil: x.clock.Now().Add(x.keepPause(a))}
	f := m.LastSwitchFrom(a)
	in, _ := m.Instance(a)
	lost, known := lineage.FindLostWrites(v, in, old)
	offset := lost.Offset
	restIsSafe := known && lineage.MasterHasWritesBefore(v, in, old, offset)
	var stopErr error
	if known {
		// On failure, the database is reported as unknown.
		if old.Offset >= offset && c.MarkDatabase(ctx, old.Database) == nil {
			k.marked = redisconn.MarkerSize(old.Database)
		}
		k.limited, stopErr = x.stopWrites(ctx, m, a, c)
	}
	x.o.Workers.Go(func() {
		defer endSaving()
		defer close(k.done)
		var l lostWrites
		switch {
		case stopErr != nil: // The demotion must stop the writes, so it cannot wait for a file.
			if old.Offset >= offset {
				l.err = fmt.Errorf("its writes could not be stopped: %w", stopErr)
			}
		case known:
			l = x.saveWrites(saving, m, a, redisconn.StreamPosition{
				ReplID: old.ReplID, Offset: offset, Earlier: lost.Earlier, Database: old.Database,
				Removed: lost.Removed,
			}, endReading)
		case f == nil || f.LostRunID != old.RunID:
			// otherwise it restarted without its data, which the new master has
			l.err = errDivergenceUnknown
		}
		k.complete = l.err == nil && stopErr == nil && restIsSafe
		hadWrites := known && !detector.CouldBeOnlyPings(max(old.Offset-offset+1, 0), time.Minute)
		if !hadWrites && l.Commands+l.Deletions == 0 && m.Options.KeepLostWrites != raftfsm.KeepLostWritesOn {
			// This is usual after a crash, so it is reported only to an operator who has asked for the file.
			l.err = nil
		}
		k.files = l.files()
		if k.text = l.describe(x.cluster.State().NodeName(x.cluster.Self())); k.text != "" {
			x.log.Warn("lost writes of a demoted master", "master", m.Name, "instance", a.String(), "kept", k.text)
		}
	})
	// The demotion would close the connection that reads the writes. The instance accepts no writes meanwhile.
	<-reading.Done()
	writing, endWriting := x.clock.WithTimeout(saving, keepTimeout)
	defer endWriting()
	<-writing.Done()
	return k
}

// diskTimeout limits the reading of lost writes, and the wait for this node's disk after the demotion.
const diskTimeout = 5 * time.Second

// wait waits for the task, and returns a description of what was saved, or "" if no writes were
// lost. After diskTimeout, it returns a note that the result is still pending.
func (k *keepTask) wait(clock Clock) string {
	if k == nil {
		return ""
	}
	limit, cancel := clock.WithTimeout(context.Background(), diskTimeout)
	defer cancel()
	select {
	case <-k.done:
		return k.text
	case <-limit.Done():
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

// savedAll reports whether the task has finished and has saved every write that the committed
// master never had. It is false if k is nil.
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

// withoutMarker returns an offset of the instance without the leader's own message, which is no lost write.
func (k *keepTask) withoutMarker(offset int64) int64 {
	if k == nil {
		return offset
	}
	return offset - k.marked
}

// blockedWritesAt reports whether the instance was still unable to accept writes at the time t.
func (k *keepTask) blockedWritesAt(t time.Time) bool { return k.limited || t.Before(k.pausedUntil) }

// saveTimeout limits the saving of an instance's lost writes.
func (x *execution) saveTimeout(a raftfsm.Addr) time.Duration {
	return diskTimeout + roundTripsPerSave*x.allowance(a)
}

// keepPause returns the length of the write pause, which covers the wait for the file and the demotion.
func (x *execution) keepPause(a raftfsm.Addr) time.Duration {
	return x.saveTimeout(a) + x.instances.Deadline(a) + candidates.PauseSlack
}

// commitPause is the length of a write pause that covers a commit with the slowest supported disks and links.
const commitPause = 15 * time.Second

// pauseForCommit stops the writes of a master whose demotion must wait for a commit, or extends the pause of the task k,
// which may be nil. The caller must call allowWrites afterwards. A failure only lets the writes continue until the
// demotion, and the quarantine preserves them.
func (x *execution) pauseForCommit(ctx context.Context, a raftfsm.Addr, c Conn, k *keepTask) {
	ctx, cancel := x.clock.WithTimeout(ctx, x.instances.Deadline(a))
	defer cancel()
	sent := x.clock.Now()
	if err := c.PauseWrites(ctx, commitPause); err != nil {
		x.log.Debug("not paused", "master", x.group.name, "instance", a.String(), "error", err)
	} else if k != nil && x.clock.Now().Before(k.pausedUntil) { // Otherwise, there has been a gap without a pause.
		k.pausedUntil = sent.Add(commitPause)
	}
}

// allowWrites lifts the write pause on an instance, even if ctx is canceled, and only logs
// a failure. It does not restore min-replicas-to-write. Call it after a demotion too, because a
// paused replica does not apply its master's writes.
func (x *execution) allowWrites(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, c Conn) {
	ctx, cancel := x.clock.WithTimeout(context.WithoutCancel(ctx), x.instances.Deadline(a))
	defer cancel()
	if err := c.Unpause(ctx); err != nil {
		x.log.Debug("not unpaused", "master", m.Name, "instance", a.String(), "error", err)
	}
}

// unreachableMinReplicas is a min-replicas-to-write that no master can satisfy.
const unreachableMinReplicas = 1000

// stopWrites pauses client writes on an instance for long enough to save its lost writes and demote
// it. If the pause is unavailable, before Redis 6.2 or without the ACL permission, it makes the
// instance reject writes through min-replicas-to-write and returns true. In that case it first
// commits the original settings, which are restored once the instance is a replica.
func (x *execution) stopWrites(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	c Conn,
) (limited bool, err error) {
	refused, err := splitRefusal(c.PauseWrites(ctx, x.keepPause(a)))
	if refused == nil {
		return false, err
	}
	if _, known := m.OriginalLimits(a); !known {
		own, err := x.getLimits(ctx, a, c)
		if err == nil {
			// Without the permission to set them, committed settings could never be restored.
			err = x.setLimits(ctx, a, c, own)
		}
		if err == nil {
			found := &raftlogv1.WriteLimits{Instance: a.Proto(), ToWrite: own.ToWrite, MaxLag: own.MaxLag}
			err = x.commitLimits(ctx, m, m.Fence, []*raftlogv1.WriteLimits{found}, nil)
		}
		if err != nil {
			return false, fmt.Errorf("%w; %w", refused, err)
		}
	}
	return true, x.setLimits(ctx, a, c, raftfsm.WriteLimits{ToWrite: unreachableMinReplicas, MaxLag: 10})
}

// saveWrites reads the lost writes of an instance from position p, on a new connection, and saves
// them to files. After an error, which is in the result, the files may hold some of the writes. The
// file name identifies the loss, so a second attempt to demote the instance, which finds the same
// writes and possibly more, uses the same name. It calls onRead when it no longer needs the instance.
func (x *execution) saveWrites(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	p redisconn.StreamPosition,
	onRead func(),
) (l lostWrites) {
	epoch := m.Epoch
	if f := m.LastSwitchFrom(a); f != nil {
		epoch = f.Epoch
	}
	c, err := x.Dial(ctx, m, a)
	if err != nil {
		return lostWrites{err: err}
	}
	defer func() { _ = c.Close() }()
	name := fmt.Sprintf("%s-%d-%s-%d-%d", m.Name, epoch, a.Host, a.Port, p.Offset)
	var deletions bytes.Buffer
	l.file, err = x.o.Keep(fileName(name), func(out io.Writer) error {
		l.Writes, l.err = c.ReadWrites(ctx, p, out, &deletions)
		onRead()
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
		l.deletionsFile, err = x.o.Keep(fileName(name+"-deletions"), func(out io.Writer) error {
			_, err := deletions.WriteTo(out)
			return err
		})
		l.err = cmp.Or(l.err, err)
	}
	return l
}

// maxFileName limits the length of a file name in bytes. File systems allow 255.
const maxFileName = 200

// fileName returns the name of a lost-writes file, with the extension .resp. It replaces characters
// that are unsafe in file systems or shells, and keeps only the end of a long name.
func fileName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.L, unicode.M, unicode.N) || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, name)
	// drop a character that was cut in half
	return strings.ToValidUTF8(name[max(0, len(name)-maxFileName):], "") + ".resp"
}

// files returns the paths of the saved files, in the form that the state records.
func (l lostWrites) files() raftfsm.KeptFiles {
	paths := slices.DeleteFunc([]string{sanitize(l.file), sanitize(l.deletionsFile)}, func(path string) bool {
		return path == ""
	})
	return raftfsm.KeptFiles{Paths: paths, DatabaseUnknown: l.UnknownDatabase > 0}
}

// describe returns the description of the saved writes for the failover history, or "" if no writes
// were lost.
func (l lostWrites) describe(node string) string {
	var clauses []string
	if l.file != "" {
		clauses = append(clauses, fmt.Sprintf("%d commands, %d bytes, on %s in %s", l.Commands, l.Bytes, node, l.file))
	}
	if l.deletionsFile != "" {
		clauses = append(clauses,
			fmt.Sprintf("%d commands for keys that were later deleted, on %s in %s", l.Deletions, node,
				l.deletionsFile))
	}
	switch {
	case len(clauses) == 0 && l.err == nil:
		return ""
	case len(clauses) == 0:
		return "none: " + l.err.Error()
	}
	if l.UnknownDatabase > 0 {
		clauses = append(clauses, frozen.DatabaseUnknown(l.UnknownDatabase))
	}
	if l.err != nil {
		clauses = append(clauses, "the rest could not be saved: "+l.err.Error())
	}
	return frozen.KeptWrites(clauses)
}

// keptSuffix returns the text to append to the description of a demotion if it lost writes, and ""
// otherwise.
func keptSuffix(kept string) string {
	if kept == "" {
		return ""
	}
	return "; lost writes kept: " + kept
}
