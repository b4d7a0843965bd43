// Package identity keeps on disk what a node must not lose with its log: its Raft id, its cluster, and the founder that it promised to
// follow. There are never two clusters because a promise is kept through every crash.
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
	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	// File is the name of the identity in the data directory.
	File          = "identity"
	lockFile      = "lock"
	formatVersion = 1
)

var (
	// ErrInUse means that another process has the data directory.
	ErrInUse = errors.New("another sentineld is using it")
	// ErrRemoved means that this node was removed from its cluster.
	ErrRemoved = errors.New("this node was removed from its cluster")
)

// Record is what a node knows of itself beside Raft's stores.
type Record struct {
	// RaftID is the node's name when dir was made, and a random suffix. It never changes.
	RaftID      raft.ServerID `json:"raft_id"`
	ClusterName string        `json:"cluster_name"`
	// ClusterID is empty until this node has founded a cluster or was admitted to one.
	ClusterID string `json:"cluster_id"`
	// PromisedTo is the founder that this node follows; empty for nobody.
	PromisedTo raft.ServerID `json:"promised_to"`
	// Founding is set while this node has founded ClusterID and Raft may not be bootstrapped yet.
	Founding bool `json:"founding"`
	// HasState is set once Raft has held entries: an empty log is a loss from then on.
	HasState bool `json:"has_state"`
	Removed  bool `json:"removed"`
}

// envelope is the content of the file: the record as it was written, and its checksum.
type envelope struct {
	Version int             `json:"version"`
	CRC32   uint32          `json:"crc32"`
	Record  json.RawMessage `json:"record"`
}

// Identity is the record on disk. Methods may be called concurrently; changes are fsynced when they return. After a failed write the record
// in memory is as before, and a restart finds the old one or the new one.
type Identity struct {
	dir  string   // "" keeps the record in memory
	lock *os.File // nil in memory

	mu  sync.Mutex
	rec Record
	// unwritten is set while the disk was too full for a new record. It makes no promise before it is written.
	unwritten bool
}

// Open locks dir, which must exist, and reads or makes the identity. With dir "" it is kept in memory. Where the disk is too full for a new
// one, [Identity.Flush] writes it.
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

func newRecord(nodeID, clusterName string) Record {
	incarnation := make([]byte, 4)
	_, _ = rand.Read(incarnation) // never fails: see crypto/rand
	return Record{
		RaftID:      raft.ServerID(nodeID + "-" + hex.EncodeToString(incarnation)),
		ClusterName: clusterName,
	}
}

// NodeID returns the name that a node had when it made its Raft id.
func NodeID(id raft.ServerID) string {
	return string(id)[:max(0, strings.LastIndexByte(string(id), '-'))]
}

// lockDir locks dir for this process. The kernel releases the lock when the process ends, however it ends.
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
	// The process id is for the message above alone.
	if err := f.Truncate(0); err == nil {
		_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	}
	return f, nil
}

func lockOwner(f *os.File) string {
	text, err := io.ReadAll(io.LimitReader(f, 20))
	if text = bytes.TrimSpace(text); err != nil || len(text) == 0 {
		return ""
	}
	return fmt.Sprintf(" (process %s)", text)
}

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
		return fmt.Errorf("identity of this node: %s is damaged: %w; restore the file, or empty %s and let the node join as a new one", path, err, i.dir)
	}
	bound := rec.ClusterID != "" || rec.PromisedTo != "" || rec.Removed
	if name := NodeID(rec.RaftID); name != nodeID {
		if bound {
			return fmt.Errorf("data directory %s belongs to the node %s (Raft ID %s), but the configuration has node-id %s; "+
				"correct the name, or run: sentinelctl node remove %[5]s, empty %[1]s and let %[4]s join as a new node", i.dir, name, rec.RaftID, nodeID, text.Args(name))
		}
		return i.store(newRecord(nodeID, clusterName))
	}
	if rec.ClusterName == clusterName {
		i.rec = rec
		return nil
	}
	if bound {
		return fmt.Errorf("data directory %s belongs to the cluster named %q, but the configuration has cluster-name %q; correct the name, or empty %[1]s and let the node join as a new one",
			i.dir, rec.ClusterName, clusterName)
	}
	rec.ClusterName = clusterName
	return i.store(rec)
}

// parseRecord refuses unknown fields: a later version may have written one that must not be ignored.
func parseRecord(text []byte) (Record, error) {
	var env envelope
	if err := unmarshalStrict(text, &env); err != nil {
		return Record{}, err
	}
	if env.Version != formatVersion {
		return Record{}, fmt.Errorf("format version %d, but this sentineld supports version %d", env.Version, formatVersion)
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

func writeRecord(out io.Writer, rec Record) error {
	body, err := json.Marshal(rec)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(envelope{Version: formatVersion, CRC32: crc32.ChecksumIEEE(body), Record: body})
}

// store writes rec to disk, then to memory. The caller holds mu or is the only one.
func (i *Identity) store(rec Record) error {
	if rec == i.rec && !i.unwritten {
		return nil
	}
	if i.dir != "" {
		path := filepath.Join(i.dir, File)
		if err := atomicfile.Write(path, path+".tmp", func(out io.Writer) error { return writeRecord(out, rec) }); err != nil {
			return fmt.Errorf("identity of this node: %w", err)
		}
	}
	i.rec, i.unwritten = rec, false
	return nil
}

// Flush writes the record unless it is on disk.
func (i *Identity) Flush() error { return i.update(func(*Record) error { return nil }) }

// isDiskFull reports whether a write failed because the disk is full.
func isDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// update applies f to the record and writes it. An error of f changes nothing.
func (i *Identity) update(f func(*Record) error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	rec := i.rec
	if err := f(&rec); err != nil {
		return err
	}
	return i.store(rec)
}

// Get returns the present record.
func (i *Identity) Get() Record {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.rec
}

// Promise binds this node to a founder unless it is bound already, and returns the founder that it is bound to. A node that has a cluster
// makes no new promise.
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

// Found records that this node founds a cluster, before Raft is bootstrapped. It must be bound to itself.
func (i *Identity) Found(clusterID string) error {
	return i.update(func(r *Record) error {
		if r.ClusterID != "" || r.Removed || r.PromisedTo != r.RaftID {
			return fmt.Errorf("bootstrap a cluster: this node belongs to cluster %q and has accepted the bootstrap request of %q", r.ClusterID, r.PromisedTo)
		}
		r.ClusterID, r.Founding = clusterID, true
		return nil
	})
}

// Join records the cluster that has admitted this node.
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

// MarkState records that Raft holds entries. It is called once BootstrapCluster has returned and when the first entry is applied, and
// writes only once.
func (i *Identity) MarkState() error {
	return i.update(func(r *Record) error {
		r.HasState, r.Founding = true, false
		return nil
	})
}

// Recover records a new cluster, which this node continues alone.
func (i *Identity) Recover(clusterID string) error {
	return i.update(func(r *Record) error {
		r.ClusterID, r.PromisedTo, r.Founding, r.HasState = clusterID, "", false, true
		return nil
	})
}

// Remove records that the cluster has removed this node.
func (i *Identity) Remove() error {
	return i.update(func(r *Record) error {
		r.Removed = true
		return nil
	})
}

// Close unlocks dir.
func (i *Identity) Close() error {
	if i.lock == nil {
		return nil
	}
	return i.lock.Close()
}
