package inspect

import (
	"context"
	"errors"
	"strings"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Inspector visits instances for preflight checks and for the doctor.
type Inspector struct{ dialer *redisconn.Dialer }

// New returns an Inspector that connects with dialer.
func New(dialer *redisconn.Dialer) Inspector { return Inspector{dialer} }

// Inspect implements [api.Inspector].
func (i Inspector) Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (api.Inspection, error) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	target := redisconn.TargetOf(&raftfsm.Master{Options: o}, a)
	conn, err := i.dialer.Dial(ctx, target, "sentineld-inspect")
	if rejected, ok := authRejection(err); ok {
		return api.Inspection{AuthRejected: rejected, Handshake: redisconn.Handshake(err)}, nil
	}
	if err != nil {
		return i.explainFailure(ctx, target, err)
	}
	defer func() { _ = conn.Close() }()
	survey, err := conn.Survey(ctx, helloChannel, mayBeSentinel)
	if rejected, ok := authRejection(err); ok {
		return api.Inspection{AuthRejected: rejected, Handshake: redisconn.Handshake(err)}, nil
	}
	if err != nil {
		return i.explainFailure(ctx, target, err)
	}
	seen := api.Inspection{Info: survey.Info, Lacks: survey.Lacks, LacksUnknown: errorText(survey.LacksUnknown)}
	seen.Sentinels, err = activeSentinels(survey)
	seen.SentinelsUnknown = errorText(err)
	if survey.LacksUnknown != nil { // the user has no right to COMMAND
		r, err := conn.Rights(ctx)
		seen.Lacks, seen.LacksUnknown = r.Missing, errorText(err)
	}
	seen.Refusals = i.checkOptionPermissions(ctx, target, o)
	return seen, nil
}

// checkOptionPermissions asks for what options need beyond a failover, each over a connection that the question ends. What cannot be found out is no refusal.
func (i Inspector) checkOptionPermissions(ctx context.Context, target redisconn.Target, o raftfsm.Options) (out []api.Refusal) {
	ask := func(question func(*redisconn.Conn)) {
		if conn, err := i.dialer.Dial(ctx, target, "sentineld-inspect"); err == nil {
			question(conn)
			_ = conn.Close() // there is no further question
		}
	}
	if o.KeepLostWrites {
		ask(func(conn *redisconn.Conn) {
			if refusal, refused := errors.AsType[redisconn.ReplyError](conn.MayReadWrites(ctx)); refused {
				out = append(out, api.Refusal{Option: "keep-lost-writes", Right: "+psync", Text: refusal.Text})
			}
		})
	}
	if o.Fence {
		ask(func(conn *redisconn.Conn) {
			r, _ := conn.Rights(ctx)
			for _, command := range r.Options {
				out = append(out, api.Refusal{Option: "fence", Right: "+" + strings.ReplaceAll(command, " ", "|"), Text: "no permission to run " + strings.ToUpper(command)})
			}
		})
	}
	return out
}

// errorText is the text of an error; "" for none.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// explainFailure finds out whether an instance failed with err because it is a Sentinel. Its error has err's words.
func (i Inspector) explainFailure(ctx context.Context, target redisconn.Target, err error) (api.Inspection, error) {
	conn, again := i.dialer.Dial(ctx, target, "")
	if again != nil {
		return api.Inspection{}, errors.New(redisconn.Words(err))
	}
	defer func() { _ = conn.Close() }()
	reply, _ := conn.Do(ctx, "INFO", "server")
	if text, ok := reply.(string); ok && strings.Contains(text, "redis_mode:sentinel") {
		return api.Inspection{Sentinel: true}, nil
	}
	return api.Inspection{}, errors.New(redisconn.Words(err))
}

func authRejection(err error) (string, bool) {
	if class, refused := redisconn.Refusal(err); !refused || class != detector.ReplyAuth {
		return "", false
	}
	if reply, ok := errors.AsType[redisconn.ReplyError](err); ok {
		return reply.Text, true
	}
	return "TLS handshake: " + redisconn.Handshake(err), true
}
