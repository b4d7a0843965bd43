package procedure

import (
	"context"

	"github.com/raftsentinel/raftsentinel/failover/steps"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// quarantine commits the quarantine of an instance, and sends nothing to Redis. The caller sends
// the REPLICAOF afterwards, so that the next leader isolates the instance if this leader dies in
// between.
func (x *execution) quarantine(ctx context.Context, m *raftfsm.Master, a raftfsm.Addr, q *raftfsm.Quarantine) error {
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Quarantine{Quarantine: &raftlogv1.Quarantine{
		Master: m.Name, Generation: m.Generation, Instance: a.Proto(), Evidence: q.Proto(),
	}}})
	if err == nil {
		x.log.Warn("instance quarantined", "master", m.Name, "instance", a.String(), "reason", q.Reason())
	}
	return err
}

// endQuarantine commits that an instance may be resynced, and sends nothing to Redis. With the
// reason EndWritesSaved, it also exempts an instance that is not quarantined yet, and saved may be the
// end of the history that the file has.
func (x *execution) endQuarantine(
	ctx context.Context,
	m *raftfsm.Master,
	a raftfsm.Addr,
	reason raftfsm.QuarantineEnd,
	saved raftfsm.Position,
) error {
	_, err := x.Propose(ctx,
		&raftlogv1.Command{Op: &raftlogv1.Command_EndQuarantine{EndQuarantine: &raftlogv1.EndQuarantine{
			Master: m.Name, Generation: m.Generation, Instance: a.Proto(), Reason: reason,
			SavedReplId: saved.ReplID, SavedOffset: saved.Offset,
		}}})
	if err == nil {
		x.log.Info("instance may be resynced without quarantine", "master", m.Name, "instance", a.String(),
			"reason", reason.String())
	}
	return err
}

// recordGuess commits that the first master of a group is chosen by key count.
func (x *execution) recordGuess(ctx context.Context, m *raftfsm.Master, step steps.Guess) error {
	x.log.Warn("master chosen by key count", "master", m.Name, "instance", step.Chosen.String(), "keys", step.Keys)
	_, err := x.Propose(ctx, &raftlogv1.Command{Op: &raftlogv1.Command_Guess{Guess: &raftlogv1.Guess{
		Master: m.Name, Generation: m.Generation, Chosen: step.Chosen.Proto(), Keys: step.Keys,
	}}})
	return err
}
