package api

import (
	"context"
	"log/slog"
	"strings"
	"unicode"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// change is a change of the replicated state. The state machine first tries it on a fresh state, so that what it refuses and what
// changes nothing never enters the log. Only then is it proposed.
type change struct {
	command *raftlogv1.Command
	// master of the master that it changes; "" for several.
	master string
	// expectedRevision is the master's revision that the caller saw; 0 = any.
	expectedRevision uint64
	validateOnly     bool
	// preflight asks the Redis instances, where the change would take effect. It may complete the command.
	preflight func(ctx context.Context, st *raftfsm.State) error
	// rebase, if set, returns the revision that replaces expected after the preflight. It is for a
	// preflight that waits for changes to the master.
	rebase func() uint64
}

// commitResult is what became of a change that was made, or was not needed.
type commitResult struct {
	st      *raftfsm.State
	index   uint64
	changed bool
}

// committer validates, proposes and logs changes of the replicated state.
type committer struct {
	node     Node
	classify func(error) Failure
	log      *slog.Logger
	errs     *errorMapper
	reader   *stateReader
	auth     *authorizer
}

// commit makes a change. base is the state that a linearizable read returned.
func (cm *committer) commit(ctx context.Context, base *raftfsm.State, c change) (commitResult, error) {
	if err := checkRevision(base, c.master, c.expectedRevision); err != nil {
		return commitResult{}, err
	}
	c.command.Header = &raftlogv1.Header{Actor: cm.auth.actor(ctx)}
	_, trial := raftfsm.Apply(base, base.Index()+1, c.command)
	if err := trial.Err(); err != nil {
		return commitResult{}, cm.errs.readError(err)
	}
	if !trial.Changed {
		return commitResult{st: base, index: base.Index()}, nil
	}
	if c.preflight != nil {
		if err := c.preflight(ctx, base); err != nil {
			return commitResult{}, err
		}
	}
	if c.validateOnly {
		after, _ := raftfsm.Apply(base, base.Index()+1, c.command)
		return commitResult{st: after, index: base.Index(), changed: true}, nil
	}
	if c.rebase != nil && c.expectedRevision != 0 {
		c.expectedRevision = c.rebase()
	}
	// The precondition is added to a copy, because lookAgain tries the command on a later state.
	res, err := cm.node.Propose(ctx, &raftlogv1.Command{
		Header: c.command.GetHeader(), Op: c.command.GetOp(), Precondition: base.PreconditionFor(c.command, c.master, c.expectedRevision),
	})
	if err != nil {
		return cm.resolveFailedProposal(ctx, c, err)
	}
	if err := res.Err(); err != nil {
		return commitResult{}, cm.errs.readError(err)
	}
	return commitResult{st: cm.node.State(), index: res.Index, changed: res.Changed}, nil
}

// maxAttempts limits how often [RetryStale] attempts a change.
const maxAttempts = 5

// RetryStale repeats a change if it is refused because the state that it was derived from is
// outdated. Each attempt must read the state again.
func RetryStale[R any](attempt func() (R, error)) (R, error) {
	for n := 1; ; n++ {
		resp, err := attempt()
		if n == maxAttempts || apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH {
			return resp, err
		}
	}
}

// resolveFailedProposal finds out whether a change was made whose proposal failed, as it may when the leader is lost meanwhile: it was where
// the next leader's state is as the change wanted it. Nothing is proposed again.
func (cm *committer) resolveFailedProposal(ctx context.Context, c change, failed error) (commitResult, error) {
	if cm.classify(failed) == FailureUnknownOutcome {
		if st, err := cm.node.Read(ctx); err == nil {
			if _, trial := raftfsm.Apply(st, st.Index()+1, c.command); trial.Err() == nil && !trial.Changed {
				return commitResult{st: st, index: st.Index(), changed: true}, nil
			}
		}
	}
	return commitResult{}, cm.errs.changeError(failed)
}

// checkRevision refuses a change whose master has another revision than the caller saw.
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

// masterAfter is the master after a change; nil where it was removed meanwhile.
func (cm *committer) masterAfter(o commitResult, name string) *sentinelv1.Master {
	m, ok := o.st.Master(name)
	if !ok {
		return nil
	}
	return cm.reader.view(o.st).master(m)
}

// logChange logs a change and who made it.
func (cm *committer) logChange(ctx context.Context, action, master string, o commitResult, validate bool) {
	if o.changed && !validate {
		cm.log.Info("change applied", "change", action, "master", master, "actor", cm.auth.actor(ctx), "index", o.index)
	}
}

// checkText refuses text that could break a line of a log or of a protocol, or turn one round.
func checkText(field, value string, limit int) error {
	if len(value) > limit {
		return apierror.Invalid("%s: the value is %d bytes long; the limit is %d", field, len(value), limit)
	}
	if i := strings.IndexFunc(value, func(r rune) bool { return unicode.IsControl(r) || text.SetsDirection(r) }); i >= 0 {
		return apierror.Invalid("%s: control characters are not allowed (byte %d)", field, i)
	}
	return nil
}
