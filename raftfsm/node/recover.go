package node

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/private"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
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
	// state includes every intact log entry that may have been committed. Only the lost majority could
	// tell which entries were.
	state *raftfsm.State
	// index and term are the highest that the node is known to have reached.
	index, term uint64
	// endsWithSnapshot is set if no log entry follows the snapshot.
	endsWithSnapshot bool
	// damage is the first damage that was found in the files, or nil.
	damage error
	// hasLeftovers is set if the log continues after the snapshot with entries of a deposed leader.
	hasLeftovers bool
	integrity    *integrityFile
	// setAside is the directory for the copy of the files, if the recovery drops any data.
	setAside string
}

// OpenRecovery locks a data directory and reads its state without changing the state. It returns
// ErrInUse if the node is running, and ErrNothingToRecover if the node has no cluster state or was
// removed. [Recovery.Close] unlocks the directory.
func OpenRecovery(o RecoverOptions) (_ *Recovery, err error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	r := &Recovery{o: o, setAside: filepath.Join(o.Dir, setAsideName(time.Now()))}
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
	if r.integrity, err = openIntegrityFile(o.Dir, r.id.Get().RaftID, o.Log); err != nil {
		return nil, err
	}
	if err = r.salvageLog(); err != nil {
		return nil, err
	}
	if err = r.readState(); err != nil {
		return nil, err
	}
	if r.state.Cluster().ID == "" || len(r.state.Servers()) == 0 {
		if r.damage != nil {
			return nil, fmt.Errorf("%w in %s: %w; recover from another node, or restore a backup into a new cluster",
				ErrNothingToRecover, o.Dir, r.damage)
		}
		return nil, fmt.Errorf("%w in %s: node %s never received its cluster's state", ErrNothingToRecover, o.Dir,
			r.id.Get().RaftID)
	}
	return r, nil
}

// salvageLog gives the stores the intact entries of a log file that could not be opened.
func (r *Recovery) salvageLog() error {
	if r.st.damage == nil || !checksum.IsDamage(checksum.CheckBoltFile(r.st.logPath)) {
		return nil
	}
	entries, err := checksum.SalvageLog(r.st.logPath, r.st.applied.load().committed)
	if err != nil {
		return fmt.Errorf("read the damaged log: %w", err)
	}
	r.st.logs = raft.NewInmemStore()
	return r.st.logs.StoreLogs(entries)
}

// readState sets r.state by replaying the log on top of the newest snapshot, including entries that may
// never have been committed. It also records the last index and term.
func (r *Recovery) readState() error {
	e, err := r.st.extent()
	if err != nil {
		return err
	}
	if r.damage = r.st.verify(r.id.Get().HasState); r.damage != nil && !checksum.IsDamage(r.damage) {
		return r.damage
	}
	if r.state, err = r.st.replay(e.last); err != nil && !checksum.IsDamage(err) {
		return err
	}
	r.damage = cmp.Or(r.damage, err)
	r.endsWithSnapshot = e.last <= e.snapshot.Index
	var next raft.Log
	r.hasLeftovers = r.st.logs.GetLog(e.snapshot.Index+1, &next) == nil && next.Term < e.snapshot.Term
	// The node may have adopted a state that is ahead of its log.
	r.index = max(e.end(), r.state.Index())
	if published := r.st.applied.load().published; published != indexUnknown {
		r.index = max(r.index, published)
	}
	lastTerm, _ := r.st.verifyEntries(e) // r.damage has both errors.
	storedTerm, _ := r.st.verifyTermAndVote()
	r.term = max(lastTerm, storedTerm, r.state.Term())
	return nil
}

// Warning describes why the state may be wrong or incomplete, or returns "" if there is no evidence of
// that.
func (r *Recovery) Warning() string {
	switch {
	case r.damage != nil:
		return fmt.Sprintf("%v. The recovery uses the intact data up to revision %d. It keeps a copy of the files, "+
			"which contain passwords, in %s", r.damage, r.state.Index(), r.setAside)
	case r.integrity.get().Diverged:
		return "this node had another state than the majority. If possible, recover from another node or from a backup"
	case r.hasLeftovers:
		return "the log has entries that were never committed. The recovery drops them. It keeps a copy of the files, " +
			"which contain passwords, in " + r.setAside
	}
	return ""
}

// dropsData reports whether the files have data that the recovered state does not include.
func (r *Recovery) dropsData() bool { return r.damage != nil || r.hasLeftovers }

// RaftID returns the Raft ID of the node.
func (r *Recovery) RaftID() string { return string(r.id.Get().RaftID) }

// State returns the latest cluster state that the node has.
func (r *Recovery) State() *raftfsm.State { return r.state }

// IsOnlyMember reports whether the node is the only member and a voter, and has intact files. In that
// case there is nothing to recover.
func (r *Recovery) IsOnlyMember() bool {
	servers := r.state.Servers()
	return r.Warning() == "" && len(servers) == 1 && servers[0].ID == r.RaftID() && servers[0].Voter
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
// has changed. The log is cleared last, after the new snapshot has been stored.
func (r *Recovery) Run() (changed bool, err error) {
	if r.IsOnlyMember() {
		if !r.endsWithSnapshot {
			return false, nil
		}
		return false, r.clearLog() // an earlier run may have been interrupted
	}
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails: see crypto/rand
	cluster := r.state.Cluster().RecoveredID(random)
	self := raftfsm.Server{ID: r.RaftID(), Address: r.o.Raft.String(), Voter: true}
	index := r.index + 1
	next := raftfsm.Recover(r.state, index, cluster, []raftfsm.Server{self}, time.Now().UnixMilli())
	if r.dropsData() {
		if err := r.copyFiles(); err != nil {
			return false, fmt.Errorf("copy the log and the snapshots: %w", err)
		}
	}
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
	// This node's state is now the correct one by definition.
	r.integrity.update(func(record *integrityRecord) { *record = integrityRecord{RaftID: record.RaftID} })
	if err := r.integrity.flush(); err != nil {
		return true, err
	}
	if r.dropsData() {
		return true, r.replaceLog()
	}
	return true, r.clearLog()
}

// copyFiles copies the log and the snapshots into a new subdirectory of the data directory.
func (r *Recovery) copyFiles() error {
	aside := r.setAside
	if err := os.Mkdir(aside, 0o700); err != nil {
		return err
	}
	// A link suffices for the log, because the recovery replaces that file instead of changing it.
	if err := os.Link(r.st.logPath, filepath.Join(aside, logName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	err := os.CopyFS(filepath.Join(aside, snapshotsName), os.DirFS(filepath.Join(r.o.Dir, snapshotsName)))
	_ = private.Tree(aside) // The directory already protects the copies.
	// The link must be on disk before the log is removed.
	return errors.Join(err, atomicfile.SyncDir(aside), atomicfile.SyncDir(r.o.Dir))
}

// replaceLog replaces a log file that may be damaged with one that has only the term.
func (r *Recovery) replaceLog() error {
	if err := os.Remove(r.st.logPath); err != nil {
		return err
	}
	bolt, err := openLog(r.st.logPath)
	if err != nil {
		return err
	}
	err = checksum.StableStore{StableStore: bolt}.SetUint64([]byte(checksum.TermKey), r.term)
	return errors.Join(err, bolt.Close(), atomicfile.SyncDir(r.o.Dir))
}

// clearLog deletes all log entries. The new snapshot replaces them, and they belong to the lost
// cluster.
func (r *Recovery) clearLog() error {
	e, err := r.st.extent()
	if err != nil || e.last == 0 {
		return err
	}
	if err := r.st.logs.DeleteRange(e.first, e.last); err != nil {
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
