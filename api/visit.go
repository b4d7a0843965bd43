package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// visit collects what a preflight finds. An objection that the operator overrides becomes a warning.
type visit struct {
	// force and incomplete are what the operator insists on. For a resume, each overrides different objections.
	force, incomplete bool
	warnings          []string
	// masterUnresponsive is set if the master did not respond to the checks of a resume.
	masterUnresponsive bool
	// unverified: the master is still to be found, from the visited instance on.
	unverified bool
	// sentinels are the Redis Sentinels that watch the visited instance.
	sentinels []ActiveSentinel
	// objections of all instances together, and the texts of those that the operator overrode.
	objections []objection
	overridden []string
}

// ForceHint ends the text of a refusal that force overrides.
const ForceHint = frozen.ForceHint

// withoutHintKey is the metadata key of the message of a refusal without its [ForceHint].
const withoutHintKey = "message_without_hint"

// MessageWithoutHint returns the message of an error for a protocol that has no force option.
func MessageWithoutHint(err error) string {
	if message := MetaOf(err, withoutHintKey); message != "" {
		return message
	}
	return strings.TrimSuffix(status.Convert(err).Message(), frozen.ForceHint) // the error may come from an older leader
}

// refuse completes the text of an objection that is not overridden.
func (e *Error) refuse(hint string) *Error {
	e.Text += ": nothing was changed"
	if hint == ForceHint {
		if e.Meta == nil {
			e.Meta = map[string]string{}
		}
		e.Meta[withoutHintKey] = e.Text
	}
	e.Text += hint
	return e
}

// incompleteHint ends the text of an objection that only a resume with incomplete overrides.
const incompleteHint = " (incomplete overrides)"

// object refuses, or warns where the operator insists.
func (v *visit) object(e *Error) error {
	if !v.force {
		return e.refuse(ForceHint)
	}
	v.warn("%s", e.Text)
	return nil
}

func (v *visit) warn(format string, args ...any) {
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

// objection is what stands in the way of a change, and whether the operator goes on all the same.
type objection struct {
	*Error
	hint string
	over bool
}

func overridable(over bool, hint string, e *Error) objection { return objection{e, hint, over} }

// refusal returns one error for all objections that are not overridden, with the reason of the first. The overridden ones become
// warnings and are kept in the log.
func (v *visit) refusal() error {
	var refused []objection
	for _, o := range v.objections {
		if o.over {
			v.warn("%s", o.Text)
			v.overridden = append(v.overridden, o.Text)
		} else {
			refused = append(refused, o)
		}
	}
	if len(refused) == 0 {
		return nil
	}
	// A hint that is the same for all stands at the end; otherwise each has its own.
	all := refused[0].hint
	if slices.ContainsFunc(refused, func(o objection) bool { return o.hint != all }) {
		all = ""
	}
	var texts []string
	for _, o := range refused {
		if all == "" {
			o.Text += o.hint
		}
		texts = append(texts, o.Text)
	}
	e := refused[0].Error
	e.Text = strings.Join(texts, "; ")
	return e.refuse(all)
}

// unknown warns of what a visit could not find out.
func (v *visit) unknown(a raftfsm.Addr, seen Inspection) {
	if seen.SentinelsUnknown != "" {
		v.warn("could not check whether Redis Sentinels are monitoring %s: %s", a, seen.SentinelsUnknown)
	}
	if seen.LacksUnknown != "" {
		v.warn("could not check whether %s supports the commands required for failover: %s", a, seen.LacksUnknown)
	}
}

// maxVisits bounds how many instances are visited at a time.
const maxVisits = 16

type finding struct {
	seen Inspection
	err  error
}

// visitAll inspects instances in parallel, and returns the findings in their order.
func (s *Server) visitAll(ctx context.Context, instances []raftfsm.Instance, o raftfsm.Options) []finding {
	found := make([]finding, len(instances))
	turn := make(chan struct{}, maxVisits)
	var wg sync.WaitGroup
	for i, in := range instances {
		wg.Go(func() {
			turn <- struct{}{}
			defer func() { <-turn }()
			found[i].seen, found[i].err = s.inspector.Inspect(ctx, in.Addr, o)
		})
	}
	wg.Wait()
	return found
}

// visitBound leaves at least half of the call's time to the change itself.
func visitBound(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := inspectLimit
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	return context.WithTimeout(ctx, limit)
}
