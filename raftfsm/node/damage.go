package node

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/raftfsm/node/checksum"
)

// verify reads the whole log, the term and the vote, and returns a [checksum.DamageError] if any of
// them is damaged or incomplete. Raft must not run on such stores: the node could vote twice, or
// help to elect a leader that is missing an entry which the node has acknowledged. The content of
// the snapshot is verified when it is read.
//
// hadState is set if the log is known to have had entries.
func (st *stores) verify(hadState bool) error {
	if st.damage != nil {
		return st.damage
	}
	e, err := st.extent()
	if err != nil {
		return err
	}
	lastTerm, err := st.verifyEntries(e)
	if err != nil {
		return err
	}
	term, err := st.verifyTermAndVote()
	switch p := st.applied.load(); {
	case err != nil:
		return err
	case hadState && e.end() == 0:
		return checksum.Damaged(st.logPath, "the log is empty or missing")
	case !p.merged && p.committed > e.end():
		return checksum.Damaged(st.logPath, "the log ends at entry %d, but it had entry %d", e.end(), p.committed)
	case term < lastTerm:
		return checksum.Damaged(st.logPath, "the stored term is %d, but it had reached %d", term, lastTerm)
	}
	return nil
}

// verifyEntries reads every entry, and returns the highest term of the entries and the snapshot. If
// there is a damaged entry, the term covers only the entries before it.
func (st *stores) verifyEntries(e extent) (lastTerm uint64, err error) {
	lastTerm = e.snapshot.Term
	for i := max(1, min(e.first, e.snapshot.Index+1)); i <= e.last; i++ {
		var l raft.Log
		if i > e.snapshot.Index {
			err = st.readEntry(i, &l)
		} else if err = st.logs.GetLog(i, &l); errors.Is(err, raft.ErrLogNotFound) {
			err = nil // A log that is not yet trimmed can have a gap before the snapshot.
		}
		if err != nil {
			return lastTerm, err
		}
		lastTerm = max(lastTerm, l.Term)
	}
	return lastTerm, nil
}

// verifyTermAndVote returns the stored term, and an error if the term or the vote is damaged. A value
// that has never been written is not an error.
func (st *stores) verifyTermAndVote() (uint64, error) {
	term, termErr := st.stable.GetUint64([]byte(checksum.TermKey))
	_, voteErr := st.stable.GetUint64([]byte(checksum.VoteTermKey))
	_, candidateErr := st.stable.Get([]byte(checksum.CandidateKey))
	for _, err := range []error{termErr, voteErr, candidateErr} {
		if checksum.IsDamage(err) {
			return term, err
		}
	}
	return term, nil
}
