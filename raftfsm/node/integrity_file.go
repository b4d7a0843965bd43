package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// integrityName is the name of the file with the integrityRecord in a data directory.
const integrityName = "integrity"

// integrityRecord holds the facts about the correctness of a node's state that must survive a
// restart. The values that it refers to are immutable.
type integrityRecord struct {
	// RaftID is the member that the record is about.
	RaftID   raft.ServerID `json:"raft_id"`
	Diverged bool          `json:"diverged,omitzero"`
	// LostCommits is set, together with Diverged, if the leader's log was missing a committed entry. No comparison
	// clears it, because the log of this member may be wrong even if its state is right.
	LostCommits bool `json:"lost_commits,omitzero"`
	// HeldOff is set if the node has needed another repair too soon, until it is verified again.
	HeldOff bool `json:"held_off,omitzero"`
	// Sources maps each node from which this node has received a state to the index of that state,
	// until a state that is at least as new has been verified.
	Sources map[string]uint64 `json:"sources,omitempty"`
	// Peers lists the gRPC addresses of the other members. A repair needs them if the log is unreadable
	// and cluster-peers does not have them, as on the first node of a cluster.
	Peers []string `json:"peers,omitempty"`
	// Pending is the repair that begins as soon as the cluster has removed this member.
	Pending *repairRecord `json:"pending_repair,omitempty"`
	// Repair is the repair that created this member.
	Repair *repairRecord `json:"repair,omitempty"`
}

// repairRecord describes a repair.
type repairRecord struct {
	// At is when the node got its new Raft ID. It is zero while the repair is pending.
	At    time.Time `json:"at,omitzero"`
	Cause string    `json:"cause"`
	// Diverged is set if the node has served a wrong state.
	Diverged    bool `json:"diverged,omitzero"`
	LostCommits bool `json:"lost_commits,omitzero"`
	// SetAside is the subdirectory of the data directory with the former data.
	SetAside    string `json:"set_aside"`
	Drained     bool   `json:"drained,omitzero"`
	DrainReason string `json:"drain_reason,omitzero"`
}

// integrityFile keeps an integrityRecord in memory, and writes it to disk on request. The two are
// separate steps, because a node with a full or stalled disk must still adopt states and stop serving.
type integrityFile struct {
	path string // "" if the node has no data directory

	mu     sync.Mutex
	record integrityRecord

	// flushMu serializes the writes, and guards written, the content of the file.
	flushMu sync.Mutex
	written []byte
}

// openIntegrityFile reads the record of the member self from dir, if there is one. If the file is
// about another member and has a pending repair, self is the result of that repair.
func openIntegrityFile(dir string, self raft.ServerID, log *slog.Logger) (*integrityFile, error) {
	f := &integrityFile{record: integrityRecord{RaftID: self}}
	if dir == "" {
		return f, nil
	}
	f.path = filepath.Join(dir, integrityName)
	var stored integrityRecord
	var err error
	switch f.written, err = os.ReadFile(f.path); {
	case errors.Is(err, fs.ErrNotExist):
		f.written, err = json.Marshal(f.record) // There is nothing to record yet.
	case err != nil:
	case json.Unmarshal(f.written, &stored) != nil:
		log.Warn("ignoring a damaged file; it is written again", "path", f.path)
	case stored.RaftID == self:
		f.record = stored
	case stored.Pending != nil:
		f.record.Repair, f.record.Peers = stored.Pending, stored.Peers
		f.record.Repair.At = time.Now()
	}
	return f, err
}

// get returns the current record.
func (f *integrityFile) get() integrityRecord {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.record
}

// update changes the record in memory.
func (f *integrityFile) update(change func(*integrityRecord)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.record)
}

// flush writes the record to disk, unless it is there already.
func (f *integrityFile) flush() error {
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	content, err := json.Marshal(f.get())
	if err != nil || f.path == "" || bytes.Equal(content, f.written) {
		return err
	}
	err = atomicfile.Write(f.path, f.path+".tmp", func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	f.written = content
	return nil
}
