package node

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/identity"
)

// RecoverOptions identifies the data directory of a surviving node. The values come from the node's
// configuration.
type RecoverOptions struct {
	Dir         string
	NodeID      string
	ClusterName string
	// Raft is the address that the node announces from now on.
	Raft raftfsm.Addr
	Log  *slog.Logger
}

// ErrNothingToRecover means that the directory contains no cluster state, or that the node was
// removed from its cluster.
var ErrNothingToRecover = errors.New("there is nothing to recover")

// Recovery is the opened data directory of a node whose cluster has permanently lost its majority.
// No node can use the directory while it is open.
type Recovery struct {
	o  RecoverOptions
	id *identity.Identity
	st *stores
	// state includes every log entry, committed or not. Only the lost majority could tell which
	// entries were committed.
	state *raftfsm.State
	// index and term identify the last log entry, or the snapshot if no entry follows it. In the
	// latter case, endsWithSnapshot is set.
	index, term      uint64
	endsWithSnapshot bool
}

// OpenRecovery locks a data directory and reads its state without changing the state. It returns
// ErrInUse if the node is running, and ErrNothingToRecover if the node has no cluster state or was
// removed. [Recovery.Close] unlocks the directory.
func OpenRecovery(o RecoverOptions) (_ *Recovery, err error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	r := &Recovery{o: o}
	if _, err := os.Stat(filepath.Join(o.Dir, identity.File)); err != nil {
		return nil, fmt.Errorf("%w in %s: it is not the data directory of a node (%w)", ErrNothingToRecover, o.Dir, err)
	}
	if r.id, err = identity.Open(o.Dir, o.NodeID, o.ClusterName); errors.Is(err, ErrInUse) {
		return nil, fmt.Errorf("%w; stop it first, and start it again when its cluster is recovered", err)
	}
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	switch rec := r.id.Get(); {
	case rec.Removed:
		return nil, fmt.Errorf("%w in %s: node %s was removed from its cluster", ErrNothingToRecover, o.Dir, rec.RaftID)
	case rec.ClusterID == "":
		return nil, fmt.Errorf("%w in %s: node %s never belonged to a cluster", ErrNothingToRecover, o.Dir, rec.RaftID)
	}
	if r.st, err = openStoresIn(o.Dir, o.Log, nil); err != nil {
		return nil, err
	}
	if err = r.readState(); err != nil {
		return nil, err
	}
	if r.state.Cluster().ID == "" || len(r.state.Servers()) == 0 {
		return nil, fmt.Errorf("%w in %s: node %s never received its cluster's state", ErrNothingToRecover, o.Dir,
			r.id.Get().RaftID)
	}
	return r, nil
}

// readState sets r.state by replaying the whole log on top of the newest snapshot, including
// entries that may never have been committed. It also records the last index and term.
func (r *Recovery) readState() error {
	metas, err := r.st.snaps.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(metas) > 0 {
		r.index, r.term = metas[0].Index, metas[0].Term
	}
	last, err := r.st.logs.LastIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if r.endsWithSnapshot = last <= r.index; !r.endsWithSnapshot {
		var l raft.Log
		if err := r.st.logs.GetLog(last, &l); err != nil {
			return fmt.Errorf("read log entry %d: %w", last, err)
		}
		r.index, r.term = l.Index, l.Term
	}
	r.state, err = replay(raftfsm.New(), r.st.snaps, r.st.logs, last)
	return err
}

// RaftID returns the Raft ID of the node.
func (r *Recovery) RaftID() string { return string(r.id.Get().RaftID) }

// State returns the latest cluster state that the node has.
func (r *Recovery) State() *raftfsm.State { return r.state }

// IsOnlyMember reports whether the node is the only member and a voter, in which case there is
// nothing to recover.
func (r *Recovery) IsOnlyMember() bool {
	servers := r.state.Servers()
	return len(servers) == 1 && servers[0].ID == r.RaftID() && servers[0].Voter
}

// LostMembers returns the names of all other members. It does not check whether they are really
// lost.
func (r *Recovery) LostMembers() []string {
	var out []string
	for _, v := range r.state.Servers() {
		if v.ID != r.RaftID() {
			out = append(out, r.state.NodeName(v.ID))
		}
	}
	return out
}

// Run makes the node the only voter of a new cluster that continues the old state (see
// [raftfsm.Recover]), and reports whether it did. If the node is already the only voter, the state
// is not changed. An interrupted run can be repeated. A node that is started in between finds no
// majority, as before.
//
// The identity is written first, so that no member of the lost cluster is admitted once anything
// has changed. The log is cleared last, after the new snapshot contains all of it.
func (r *Recovery) Run() (changed bool, err error) {
	if r.IsOnlyMember() {
		if !r.endsWithSnapshot {
			return false, nil
		}
		return false, r.clearLog() // an earlier run may have been interrupted
	}
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails: see crypto/rand
	cluster := hex.EncodeToString(b)
	self := raftfsm.Server{ID: r.RaftID(), Address: r.o.Raft.String(), Voter: true}
	index := r.index + 1
	next := raftfsm.Recover(r.state, index, cluster, []raftfsm.Server{self}, time.Now().UnixMilli())
	if err := r.id.Recover(cluster); err != nil {
		return false, err
	}
	voters := raft.Configuration{
		Servers: []raft.Server{
			{ID: raft.ServerID(self.ID), Address: raft.ServerAddress(self.Address), Suffrage: raft.Voter},
		},
	}
	// The snapshot store needs a transport to encode addresses.
	_, trans := raft.NewInmemTransport(raft.ServerAddress(self.Address))
	sink, err := r.st.snaps.Create(raft.SnapshotVersionMax, index, r.term, voters, index, trans)
	if err != nil {
		return false, fmt.Errorf("snapshot at index %d: %w", index, err)
	}
	if err := (snapshot{next}).Persist(sink); err != nil {
		return false, err
	}
	r.state, r.index, r.endsWithSnapshot = next, index, true
	return true, r.clearLog()
}

// clearLog deletes all log entries. They are contained in the snapshot, and belong to the lost
// cluster.
func (r *Recovery) clearLog() error {
	first, err := r.st.logs.FirstIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	last, err := r.st.logs.LastIndex()
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	if last == 0 {
		return nil
	}
	if err := r.st.logs.DeleteRange(first, last); err != nil {
		return fmt.Errorf("empty the log: %w", err)
	}
	return nil
}

// Close closes the stores and unlocks the directory.
func (r *Recovery) Close() error {
	var err error
	if r.st != nil {
		err = r.st.Close()
	}
	return errors.Join(err, r.id.Close())
}
