// Package identity persists the facts that a node must keep even if its log is lost: its Raft ID,
// its cluster, and the founder whose cluster it promised to join. Because a promise survives every
// crash, two clusters can never form.
package identity

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

const (
	// File is the name of the identity file in the data directory.
	File          = "identity"
	lockFile      = "lock"
	formatVersion = 1
)

var (
	// ErrInUse means that another process has locked the data directory.
	ErrInUse = errors.New("another sentineld is using it")
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = errors.New("this node was removed from its cluster")
)

// Record holds the facts about a node that are stored outside Raft's stores.
type Record struct {
	// RaftID is the node ID at the time the record was created, followed by a random suffix. It
	// never changes.
	RaftID      raft.ServerID `json:"raft_id"`
	ClusterName string        `json:"cluster_name"`
	// ClusterID is empty until this node has founded a cluster or was admitted to one.
	ClusterID string `json:"cluster_id"`
	// PromisedTo is the founder whose cluster this node promised to join. It is empty if the node
	// has made no promise.
	PromisedTo raft.ServerID `json:"promised_to"`
	// Founding is set while this node has founded ClusterID but may not have bootstrapped Raft yet.
	Founding bool `json:"founding"`
	// HasState is set once Raft's log has contained entries. From then on, an empty log means that
	// data was lost.
	HasState bool `json:"has_state"`
	Removed  bool `json:"removed"`
}

// isBound reports whether the node has a cluster, has promised to join one, or was removed from one.
func (r Record) isBound() bool { return r.ClusterID != "" || r.PromisedTo != "" || r.Removed }

// envelope is the file format: the encoded record with a format version and a checksum.
type envelope struct {
	Version int             `json:"version"`
	CRC32   uint32          `json:"crc32"`
	Record  json.RawMessage `json:"record"`
}

// Identity is a node's Record, stored on disk. Its methods may be called concurrently, and return
// only after their change has been fsynced. If a write fails, the record in memory is unchanged,
// and a restart finds either the old or the new record.
type Identity struct {
	dir  string   // "" if the record is kept only in memory
	lock *os.File // nil if dir is ""

	mu  sync.Mutex
	rec Record
	// unwritten is set while a new record exists only in memory because the disk was full. No
	// promise is made until the record has been written.
	unwritten bool
}

// Open locks dir, which must exist, and reads or creates the identity. If dir is "", the identity
// is kept in memory. Open fails with ErrInUse if another process holds the lock. It also fails if
// the node has joined or promised to join a cluster under another node ID or cluster name. If the
// disk is too full for a new identity, Open succeeds and the caller must write it later with
// [Identity.Flush].
func Open(dir, nodeID, clusterName string) (*Identity, error) {
	i := &Identity{dir: dir}
	if dir == "" {
		i.rec = newRecord(nodeID, clusterName)
		return i, nil
	}
	lock, err := lockDir(dir)
	if err != nil {
		return nil, err
	}
	i.lock = lock
	if err := i.load(nodeID, clusterName); err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// HasCluster reports whether the node in dir has joined a cluster or has promised to. It needs no lock.
// An identity that exists but cannot be read counts as such a node.
func HasCluster(dir string) bool {
	rec, err := peek(dir)
	return err != nil || rec.isBound()
}

// StoredNodeID returns the node ID under which the node in dir has joined a cluster or has promised to. It
// needs no lock. It returns "" for any other node, so that hosts from one image get their own names, and
// for an identity that cannot be read, which [Open] reports.
func StoredNodeID(dir string) string {
	if rec, err := peek(dir); err == nil && rec.isBound() {
		return NodeID(rec.RaftID)
	}
	return ""
}

// peek reads the record in dir without the lock. It returns the zero Record if there is none.
func peek(dir string) (Record, error) {
	if dir == "" {
		return Record{}, nil
	}
	data, err := os.ReadFile(filepath.Join(dir, File))
	if errors.Is(err, os.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	return parseRecord(data)
}

// newRecord returns the record of a new node, with a fresh Raft ID.
func newRecord(nodeID, clusterName string) Record {
	incarnation := make([]byte, 4)
	_, _ = rand.Read(incarnation) // never fails: see crypto/rand
	return Record{
		RaftID:      raft.ServerID(nodeID + "-" + hex.EncodeToString(incarnation)),
		ClusterName: clusterName,
	}
}

// NodeID returns the node ID that a Raft ID was generated from.
func NodeID(id raft.ServerID) string {
	return string(id)[:max(0, strings.LastIndexByte(string(id), '-'))]
}

// lockDir locks dir for this process, or returns ErrInUse without waiting. The lock is released
// when the returned file is closed or the process exits for any reason.
func lockDir(dir string) (*os.File, error) {
	path := filepath.Join(dir, lockFile)
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory %s: %w", dir, err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		err = fmt.Errorf("data directory %s: lock %s: %w", dir, path, err)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			err = fmt.Errorf("data directory %s: %w%s", dir, ErrInUse, lockOwner(f))
		}
		return nil, errors.Join(err, f.Close())
	}
	// The process ID is stored only for the error message above.
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	}
	return f, nil
}

// lockOwner returns the process ID in the lock file as a suffix for an error message, or "" if
// there is none.
func lockOwner(f *os.File) string {
	text, err := io.ReadAll(io.LimitReader(f, 20))
	if text = bytes.TrimSpace(text); err != nil || len(text) == 0 {
		return ""
	}
	return fmt.Sprintf(" (process %s)", text)
}

// load reads the record into i.rec, or creates one if the file does not exist. The node ID and the
// cluster name may differ from the stored ones only if the node has never joined or promised to
// join a cluster. The record is then rewritten, with a new Raft ID if the node ID has changed.
func (i *Identity) load(nodeID, clusterName string) error {
	path := filepath.Join(i.dir, File)
	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		rec := newRecord(nodeID, clusterName)
		if err = i.store(rec); isDiskFull(err) {
			i.rec, i.unwritten, err = rec, true, nil
		}
		return err
	}
	if err != nil {
		return fmt.Errorf("identity of this node: %w", err)
	}
	rec, err := parseRecord(data)
	if err != nil {
		return fmt.Errorf(
			"identity of this node: %s is damaged: %w; restore the file, or empty %s and let the node join as a new one",
			path,
			err,
			i.dir,
		)
	}
	bound := rec.isBound()
	if name := NodeID(rec.RaftID); name != nodeID {
		if bound {
			return fmt.Errorf(
				"data directory %s belongs to the node %s (Raft ID %s), but the configuration has node-id %s; "+
					"set node-id %[2]s, or correct dir",
				i.dir,
				name,
				rec.RaftID,
				nodeID,
			)
		}
		return i.store(newRecord(nodeID, clusterName))
	}
	if rec.ClusterName == clusterName {
		i.rec = rec
		return nil
	}
	if bound {
		return fmt.Errorf(
			"data directory %s belongs to the cluster named %q, but the configuration has cluster-name %q; set cluster-name %[2]s, or correct dir",
			i.dir,
			rec.ClusterName,
			clusterName,
		)
	}
	rec.ClusterName = clusterName
	return i.store(rec)
}

// parseRecord decodes and verifies the content of an identity file. It rejects unknown fields,
// because a later version may have written one that must not be ignored.
func parseRecord(text []byte) (Record, error) {
	var env envelope
	if err := unmarshalStrict(text, &env); err != nil {
		return Record{}, err
	}
	if env.Version != formatVersion {
		return Record{},
			fmt.Errorf("format version %d, but this sentineld supports version %d", env.Version, formatVersion)
	}
	if sum := crc32.ChecksumIEEE(env.Record); sum != env.CRC32 {
		return Record{}, fmt.Errorf("checksum is %08x, expected %08x", sum, env.CRC32)
	}
	var rec Record
	if err := unmarshalStrict(env.Record, &rec); err != nil {
		return Record{}, err
	}
	if rec.RaftID == "" {
		return Record{}, errors.New("it has no Raft ID")
	}
	return rec, nil
}

// unmarshalStrict decodes JSON, and rejects unknown fields and trailing data.
func unmarshalStrict(text []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("it has trailing data")
	}
	return nil
}

// writeRecord writes rec in the format of the identity file.
func writeRecord(out io.Writer, rec Record) error {
	body, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(envelope{Version: formatVersion, CRC32: crc32.ChecksumIEEE(body), Record: body})
}

// store writes rec to disk, and then to memory. It does nothing if the same record is already on
// disk. The caller must hold mu or have exclusive access.
func (i *Identity) store(rec Record) error {
	if rec == i.rec && !i.unwritten {
		return nil
	}
	if i.dir != "" {
		path := filepath.Join(i.dir, File)
		if err := atomicfile.Write(path,
			path+".tmp", func(out io.Writer) error { return writeRecord(out, rec) }); err != nil {
			return fmt.Errorf("identity of this node: %w", err)
		}
	}
	i.rec, i.unwritten = rec, false
	return nil
}

// Flush writes the record if it is not on disk yet.
func (i *Identity) Flush() error { return i.update(func(*Record) error { return nil }) }

// isDiskFull reports whether a write failed because the disk is full.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// update applies f to a copy of the record and stores the result. If f returns an error, nothing
// changes.
func (i *Identity) update(f func(*Record) error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	rec := i.rec
	if err := f(&rec); err != nil {
		return err
	}
	return i.store(rec)
}

// Get returns the current record.
func (i *Identity) Get() Record {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec
}

// Promise records a promise to founder, unless this node has already made one, has a cluster, or
// was removed. It returns the founder that the node is promised to afterwards, if any.
func (i *Identity) Promise(founder raft.ServerID) (raft.ServerID, error) {
	var bound raft.ServerID
	err := i.update(func(r *Record) error {
		if r.PromisedTo == "" && r.ClusterID == "" && !r.Removed {
			r.PromisedTo = founder
		}
		bound = r.PromisedTo
		return nil
	})
	if err != nil {
		return "", err
	}
	return bound, nil
}

// Found records that this node is founding a cluster. It must be called before Raft is
// bootstrapped. It fails unless the node has made its promise to itself, has no cluster, and was
// not removed.
func (i *Identity) Found(clusterID string) error {
	return i.update(func(r *Record) error {
		if r.ClusterID != "" || r.Removed || r.PromisedTo != r.RaftID {
			return fmt.Errorf(
				"bootstrap a cluster: this node belongs to cluster %q and has accepted the bootstrap request of %q",
				r.ClusterID, r.PromisedTo,
			)
		}
		r.ClusterID, r.Founding = clusterID, true
		return nil
	})
}

// Join records the cluster that has admitted this node. It fails if the node was removed or belongs
// to another cluster. A promise to another founder does not prevent joining.
func (i *Identity) Join(clusterID string) error {
	return i.update(func(r *Record) error {
		if r.Removed {
			return ErrRemoved
		}
		if r.ClusterID != "" && r.ClusterID != clusterID {
			return fmt.Errorf("join cluster %q: this node belongs to cluster %q", clusterID, r.ClusterID)
		}
		r.ClusterID = clusterID
		return nil
	})
}

// MarkState records that Raft's log contains entries, and clears Founding. It is called after
// BootstrapCluster has returned and when the first entry is applied. Repeated calls write nothing.
func (i *Identity) MarkState() error {
	return i.update(func(r *Record) error {
		r.HasState, r.Founding = true, false
		return nil
	})
}

// Recover records the ID of the new cluster that this node continues alone after a recovery. It
// overwrites the old cluster ID without any check, and clears the promise.
func (i *Identity) Recover(clusterID string) error {
	return i.update(func(r *Record) error {
		r.ClusterID, r.PromisedTo, r.Founding, r.HasState = clusterID, "", false, true
		return nil
	})
}

// Remove stores in the identity that the cluster has removed this node, so that the node knows it
// after a restart. It deletes no files.
func (i *Identity) Remove() error {
	return i.update(func(r *Record) error {
		r.Removed = true
		return nil
	})
}

// Close unlocks the data directory.
func (i *Identity) Close() error {
	if i.lock == nil {
		return nil
	}
	return i.lock.Close()
}
