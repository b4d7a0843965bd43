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
	// name of the master that it changes; "" for several.
	name string
	// expected is the master's revision that the caller saw; 0 = any.
	expected uint64
	validate bool
	// preflight asks the Redis instances, where the change would take effect. It may complete the command.
	preflight func(ctx context.Context, st *raftfsm.State) error
	// rebase, if set, returns the revision that replaces expected after the preflight. It is for a
	// preflight that waits for changes to the master.
	rebase func() uint64
}

// outcome is what became of a change that was made, or was not needed.
type outcome struct {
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

// carryOut makes a change. base is the state that a linearizable read returned.
func (cm *committer) carryOut(ctx context.Context, base *raftfsm.State, c change) (outcome, error) {
	if err := expect(base, c.name, c.expected); err != nil {
		return outcome{}, err
	}
	c.command.Header = &raftlogv1.Header{Actor: cm.auth.actor(ctx)}
	_, trial := raftfsm.Apply(base, base.Index()+1, c.command)
	if err := trial.Err(); err != nil {
		return outcome{}, cm.errs.readError(err)
	}
	if !trial.Changed {
		return outcome{st: base, index: base.Index()}, nil
	}
	if c.preflight != nil {
		if err := c.preflight(ctx, base); err != nil {
			return outcome{}, err
		}
	}
	if c.validate {
		after, _ := raftfsm.Apply(base, base.Index()+1, c.command)
		return outcome{st: after, index: base.Index(), changed: true}, nil
	}
	if c.rebase != nil && c.expected != 0 {
		c.expected = c.rebase()
	}
	// The precondition is added to a copy, because lookAgain tries the command on a later state.
	res, err := cm.node.Propose(ctx, &raftlogv1.Command{
		Header: c.command.GetHeader(), Op: c.command.GetOp(), Precondition: base.PreconditionFor(c.command, c.name, c.expected),
	})
	if err != nil {
		return cm.lookAgain(ctx, c, err)
	}
	if err := res.Err(); err != nil {
		return outcome{}, cm.errs.readError(err)
	}
	return outcome{st: cm.node.State(), index: res.Index, changed: res.Changed}, nil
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

// lookAgain finds out whether a change was made whose proposal failed, as it may when the leader is lost meanwhile: it was where
// the next leader's state is as the change wanted it. Nothing is proposed again.
func (cm *committer) lookAgain(ctx context.Context, c change, failed error) (outcome, error) {
	if cm.classify(failed) == FailureUnknownOutcome {
		if st, err := cm.node.Read(ctx); err == nil {
			if _, trial := raftfsm.Apply(st, st.Index()+1, c.command); trial.Err() == nil && !trial.Changed {
				return outcome{st: st, index: st.Index(), changed: true}, nil
			}
		}
	}
	return outcome{}, cm.errs.changeError(failed)
}

// expect refuses a change whose master has another revision than the caller saw.
func expect(st *raftfsm.State, name string, expected uint64) error {
	if expected == 0 || name == "" {
		return nil
	}
	m, ok := st.Master(name)
	switch {
	case !ok:
		return noMaster(name)
	case m.Revision != expected:
		return apierror.New(codes.Aborted, sentinelv1.ErrorReason_ERROR_REASON_REVISION_MISMATCH,
			"master %s is at revision %d, not %d; read it again and retry", name, m.Revision, expected)
	}
	return nil
}

// masterAfter is the master after a change; nil where it was removed meanwhile.
func (cm *committer) masterAfter(o outcome, name string) *sentinelv1.Master {
	m, ok := o.st.Master(name)
	if !ok {
		return nil
	}
	return cm.reader.view(o.st).master(m)
}

// record logs a change and who made it.
func (cm *committer) record(ctx context.Context, what, master string, o outcome, validate bool) {
	if o.changed && !validate {
		cm.log.Info("change applied", "change", what, "master", master, "actor", cm.auth.actor(ctx), "index", o.index)
	}
}

// checkWords refuses text that could break a line of a log or of a protocol, or turn one round.
func checkWords(what, words string, limit int) error {
	if len(words) > limit {
		return apierror.Invalid("%s: the value is %d bytes long; the limit is %d", what, len(words), limit)
	}
	if i := strings.IndexFunc(words, func(r rune) bool { return unicode.IsControl(r) || text.SetsDirection(r) }); i >= 0 {
		return apierror.Invalid("%s: control characters are not allowed (byte %d)", what, i)
	}
	return nil
}
