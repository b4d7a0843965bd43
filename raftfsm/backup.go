package raftfsm

import (
	"bufio"
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"math"

	"google.golang.org/protobuf/encoding/protodelim"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// backupMagic is the first line of a backup, and identifies the file to people and programs. It is
// followed by a snapshot whose header describes how the backup was taken.
const backupMagic = "sentineld backup 1\n"

// MaxBackupBytes limits the size of a backup that is restored, and maxMastersBytes limits the part
// that holds the masters and their past failovers. MaxRestoreBytes limits the log entry, which
// holds that part compressed, because a follower must receive the entry within the timeout of one
// exchange. For scale, 10,000 masters with three instances each take 9 MB, or 2 MB compressed.
const (
	MaxBackupBytes  = 64 << 20
	maxMastersBytes = 32 << 20
	MaxRestoreBytes = 8 << 20
)

// ErrNoBackup means that the input is not a backup.
var ErrNoBackup = errors.New("not a sentineld backup")

// Backup is a complete state and a description of how it was taken. It contains passwords in plain
// text.
type Backup struct {
	State *State
	// TakenAtMs is in Unix milliseconds on the clock of the node that took the backup. Node and
	// Version are the name and the version of that node.
	TakenAtMs int64
	Node      string
	Version   string
	// Local is set if no leader responded, so that the state is the node's own. AgeMs is then the
	// time since the node's last contact with a leader, or -1 if it never had any.
	Local bool
	AgeMs int64
}

// WriteBackup writes b in the format that [ReadBackup] reads.
func WriteBackup(w io.Writer, b *Backup) error {
	if _, err := io.WriteString(w, backupMagic); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return writeSnapshot(w, b.State, &raftlogv1.Backup{
		TakenAtMs: b.TakenAtMs, NodeId: b.Node, Version: b.Version, Local: b.Local, AgeMs: b.AgeMs,
	})
}

// ReadBackup reads a backup that [WriteBackup] wrote, up to the end of r; the caller must limit its
// size. It returns [ErrNoBackup], [ErrDamaged] (also for a truncated backup) or [ErrTooNew]. An
// error from r is reported as ErrDamaged, unless it occurs within the first line.
func ReadBackup(r io.Reader) (*Backup, error) {
	// With this size, readSnapshot reuses the reader instead of wrapping it and reading ahead.
	in := bufio.NewReaderSize(r, snapshotBuffer)
	magic, err := in.Peek(len(backupMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	if string(magic) != backupMagic {
		return nil, ErrNoBackup
	}
	if _, err := in.Discard(len(backupMagic)); err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	s, how, err := readSnapshot(in)
	if err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	if how == nil {
		return nil, fmt.Errorf("read backup: %w: the backup metadata is missing", ErrDamaged)
	}
	if _, err := in.ReadByte(); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read backup: %w: it has trailing data", ErrDamaged)
	}
	return &Backup{
		State: s, TakenAtMs: how.GetTakenAtMs(), Node: how.GetNodeId(), Version: how.GetVersion(),
		Local: how.GetLocal(), AgeMs: how.GetAgeMs(),
	}, nil
}

// Tombstones returns the names of the manually removed masters, sorted.
func (s *State) Tombstones() []string {
	var out []string
	it := s.tombstones.Root().Iterator()
	for name, _, ok := it.Next(); ok; name, _, ok = it.Next() {
		out = append(out, string(name))
	}
	return out
}

// GivenSettings returns the settings that were set explicitly, in name order.
func (s *State) GivenSettings() []*raftlogv1.OptionValue { return s.settings.values() }

// Restore returns the command that restores the backup under a new public cluster ID. replace
// allows the command to replace existing masters. The command omits votes, conflicts, events, Redis users,
// backup histories and rotations, which are out of date, and the nodes, because only Raft determines
// membership. Users and proxies need separate commands. Restore validates nothing, not even [MaxRestoreBytes].
func (b *Backup) Restore(publicID string, replace bool) (*raftlogv1.Restore, error) {
	s := b.State
	c := &raftlogv1.Restore{
		Era: publicID, Replace: replace, ClusterName: s.cluster.Name, ClusterId: s.cluster.PublicID, Revision: s.index,
		Level: s.level, Zones: mapSlice(s.zoneMap, MappedZone.record),
		TakenAtMs: b.TakenAtMs, Epoch: s.epoch, Settings: s.settings.values(), Tombstones: s.Tombstones(),
	}
	var records []*raftlogv1.MasterRecord
	for m := range s.Masters() {
		r := masterRecord(m)
		r.Votes, r.Conflicts, r.OdownIndex, r.OdownAtMs = nil, nil, 0, 0
		r.RedisUsers = nil
		records = append(records, r)
	}
	var err error
	c.Masters, err = packMasters(records)
	return c, err
}

// packMasters encodes and compresses master records for a Restore command.
func packMasters(records []*raftlogv1.MasterRecord) ([]byte, error) {
	var out bytes.Buffer
	z, err := flate.NewWriter(&out, flate.BestSpeed)
	if err != nil {
		return nil, err
	}
	w := &recordWriter{w: bufio.NewWriter(z)}
	for _, r := range records {
		w.writeMessage(r)
	}
	err = errors.Join(w.err, w.w.Flush(), z.Close())
	return out.Bytes(), err
}

// unpackMasters is the inverse of packMasters. It returns an error if the records reach
// maxMastersBytes, and does not validate their contents.
func unpackMasters(data []byte) ([]*raftlogv1.MasterRecord, error) {
	limited := &io.LimitedReader{R: flate.NewReader(bytes.NewReader(data)), N: maxMastersBytes}
	in := bufio.NewReader(limited)
	var out []*raftlogv1.MasterRecord
	for {
		r := &raftlogv1.MasterRecord{}
		err := protodelim.UnmarshalOptions{MaxSize: maxRecordBytes}.UnmarshalFrom(in, r)
		switch {
		case limited.N == 0:
			return nil, fmt.Errorf("its masters section is larger than %d bytes", maxMastersBytes)
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, fmt.Errorf("master %d: %w", len(out)+1, err)
		}
		out = append(out, r)
	}
}

// maxEpoch is the highest epoch that is accepted from outside the cluster. It leaves room for later
// epochs.
const maxEpoch = math.MaxInt64
