package api

import (
	"context"
	"log/slog"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// committer validates, proposes and logs changes of the replicated state. It implements
// [change.Committer].
type committer struct {
	node     Node
	classify func(error) Failure
	log      *slog.Logger
	errs     *errorMapper
	reader   *stateReader
	auth     *authorizer
}

// ReadForChange implements [change.Committer].
func (cm *committer) ReadForChange(ctx context.Context) (*raftfsm.State, error) {
	return cm.reader.readForChange(ctx)
}

// Commit applies a change, and sets the header of its command. base must come from a linearizable
// read.
//
// The expected revision is checked and the command is tried on base first, so a command that the
// state machine refuses or that changes nothing never enters the log. Then the preflight runs, the
// command is proposed, and Commit waits until this node has applied it. With ValidateOnly, nothing
// is proposed and the result has the state that the command would produce.
func (cm *committer) Commit(ctx context.Context, base *raftfsm.State, c change.Request) (change.Result, error) {
	if err := checkRevision(base, c.Master, c.ExpectedRevision); err != nil {
		return change.Result{}, err
	}
	c.Command.Header = &raftlogv1.Header{Actor: cm.auth.actor(ctx)}
	_, trial := raftfsm.Apply(base, base.Index()+1, c.Command)
	if err := trial.Err(); err != nil {
		return change.Result{}, cm.errs.readError(err)
	}
	if !trial.Changed {
		return change.Result{State: base, Index: base.Index()}, nil
	}
	if c.Preflight != nil {
		if err := c.Preflight(ctx, base); err != nil {
			return change.Result{}, err
		}
	}
	if c.ValidateOnly {
		after, _ := raftfsm.Apply(base, base.Index()+1, c.Command)
		return change.Result{State: after, Index: base.Index(), Changed: true}, nil
	}
	if c.Rebase != nil && c.ExpectedRevision != 0 {
		c.ExpectedRevision = c.Rebase()
	}
	// The precondition is added to a copy, because resolveFailedProposal tries the command on a
	// later state.
	res, err := cm.node.Propose(ctx, &raftlogv1.Command{
		Header: c.Command.GetHeader(), Op: c.Command.GetOp(),
		Precondition: base.PreconditionFor(c.Command, c.Master, c.ExpectedRevision),
	})
	if err != nil {
		return cm.resolveFailedProposal(ctx, c, err)
	}
	if err := res.Err(); err != nil {
		return change.Result{}, cm.errs.readError(err)
	}
	return change.Result{State: cm.node.State(), Index: res.Index, Changed: res.Changed}, nil
}

// commitRecord commits a command that depends on nothing but the existence of its master. master is empty if the
// command has none.
func (cm *committer) commitRecord(ctx context.Context, master string, c *raftlogv1.Command) (change.Result, error) {
	base, err := cm.reader.readForChange(ctx)
	if err != nil {
		return change.Result{}, err
	}
	if _, known := base.Master(master); !known && master != "" {
		return change.Result{}, masterNotFound(master)
	}
	return cm.Commit(ctx, base, change.Request{Command: c, Master: master})
}

// resolveFailedProposal handles the error of a proposal. If the outcome is unknown, for example
// because the leader was lost, it reads the state again and reports success if the command would no
// longer change anything. It never proposes the command again.
func (cm *committer) resolveFailedProposal(
	ctx context.Context,
	c change.Request,
	failed error,
) (change.Result, error) {
	if cm.classify(failed) == FailureUnknownOutcome {
		if st, err := cm.node.Read(ctx); err == nil {
			if _, trial := raftfsm.Apply(st, st.Index()+1, c.Command); trial.Err() == nil && !trial.Changed {
				return change.Result{State: st, Index: st.Index(), Changed: true}, nil
			}
		}
	}
	return change.Result{}, cm.errs.changeError(failed)
}

// checkRevision returns an error unless the named master has the expected revision. It checks
// nothing if expected is 0 or name is empty.
func checkRevision(st *raftfsm.State, name string, expected uint64) error {
	if expected == 0 || name == "" {
		return nil
	}
	m, ok := st.Master(name)
	switch {
	case !ok:
		return masterNotFound(name)
	case m.Revision != expected:
		return apierror.New(codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
			"master %s is at revision %d, not %d; read it again and retry", name, m.Revision, expected)
	}
	return nil
}

// LogChange logs a change with its actor. It logs nothing for a dry run or if nothing changed.
func (cm *committer) LogChange(ctx context.Context, action, master string, o change.Result, validate bool) {
	if o.Changed && !validate {
		cm.log.Info("change applied", "change", action, "master", master, "actor", cm.auth.actor(ctx), "index", o.Index)
	}
}
