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

// change is a requested change of the replicated state. See [committer.commit].
type change struct {
	command *raftlogv1.Command
	// master is the name of the affected master, or "" if the change is not about a single master.
	master string
	// expectedRevision is the revision that the master must have. Zero accepts any revision.
	expectedRevision uint64
	validateOnly     bool
	// preflight, if set, runs additional checks, usually against the Redis instances. It is called
	// only if the command would change the state, and it may modify the command.
	preflight func(ctx context.Context, st *raftfsm.State) error
	// rebase, if set, returns the revision that replaces expectedRevision after the preflight. It
	// is for a preflight that waits for changes to the master.
	rebase func() uint64
}

// commitResult is the result of a change that was applied, validated or found to be unnecessary.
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

// commit applies a change, and sets the header of its command. base must come from a linearizable
// read.
//
// The expected revision is checked and the command is tried on base first, so a command that the
// state machine refuses or that changes nothing never enters the log. Then the preflight runs, the
// command is proposed, and commit waits until this node has applied it. With validateOnly, nothing
// is proposed and the result has the state that the command would produce.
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
	// The precondition is added to a copy, because resolveFailedProposal tries the command on a
	// later state.
	res, err := cm.node.Propose(ctx, &raftlogv1.Command{
		Header: c.command.GetHeader(), Op: c.command.GetOp(),
		Precondition: base.PreconditionFor(c.command, c.master, c.expectedRevision),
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

// RetryStale calls attempt up to maxAttempts times, without delay, for as long as it fails with
// REVISION_MISMATCH. It returns the last result. Each attempt must read the state again.
func RetryStale[R any](attempt func() (R, error)) (R, error) {
	for n := 1; ; n++ {
		resp, err := attempt()
		if n == maxAttempts || apierror.ReasonOf(err) != sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH {
			return resp, err
		}
	}
}

// resolveFailedProposal handles the error of a proposal. If the outcome is unknown, for example
// because the leader was lost, it reads the state again and reports success if the command would no
// longer change anything. It never proposes the command again.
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

// masterAfter returns the named master in the state after a change, or nil if the master has been
// removed in the meantime.
func (cm *committer) masterAfter(o commitResult, name string) *sentinelv1.Master {
	m, ok := o.st.Master(name)
	if !ok {
		return nil
	}
	return cm.reader.view(o.st).master(m)
}

// logChange logs a change with its actor. It logs nothing for a dry run or if nothing changed.
func (cm *committer) logChange(ctx context.Context, action, master string, o commitResult, validate bool) {
	if o.changed && !validate {
		cm.log.Info("change applied", "change", action, "master", master, "actor", cm.auth.actor(ctx), "index", o.index)
	}
}

// checkText refuses a value that is longer than limit bytes, or that contains control or
// bidirectional formatting characters. Such characters could break or reorder a line of a log or a
// protocol.
func checkText(field, value string, limit int) error {
	if len(value) > limit {
		return apierror.Invalid("%s: the value is %d bytes long; the limit is %d", field, len(value), limit)
	}
	if i := strings.IndexFunc(value, func(r rune) bool {
		return unicode.IsControl(r) || text.SetsDirection(r)
	}); i >= 0 {
		return apierror.Invalid("%s: control characters are not allowed (byte %d)", field, i)
	}
	return nil
}
