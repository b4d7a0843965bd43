package inspect

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Inspector examines Redis instances. It opens new connections for every call.
type Inspector struct{ dialer *redisconn.Dialer }

// New returns an Inspector that connects with dialer.
func New(dialer *redisconn.Dialer) Inspector { return Inspector{dialer} }

// Inspect implements [preflight.Inspector]. It reads the INFO, the missing commands and
// permissions, and the connected Sentinels of the instance at a, without trying the previous
// credentials. Rejected credentials, a failed TLS handshake and an instance that is a Sentinel are
// reported in the result, not as errors.
func (i Inspector) Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (preflight.Inspection, error) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	target := redisconn.TargetOf(&raftfsm.Master{Options: o}, a)
	target.ExchangeTimeout = detector.ExchangeTimeout
	conn, err := i.dialer.Dial(ctx, target, "sentineld-inspect")
	if rejected, ok := authRejection(err); ok {
		return preflight.Inspection{AuthRejected: rejected, TLSError: redisconn.DescribeTLSError(err)}, nil
	}
	if err != nil {
		return i.explainFailure(ctx, target, err)
	}
	defer func() { _ = conn.Close() }()
	survey, err := conn.Survey(ctx, helloChannel, mayBeSentinel)
	if rejected, ok := authRejection(err); ok {
		return preflight.Inspection{AuthRejected: rejected, TLSError: redisconn.DescribeTLSError(err)}, nil
	}
	if err != nil {
		return i.explainFailure(ctx, target, err)
	}
	seen := preflight.Inspection{
		Info: survey.Info, MissingCommands: survey.MissingCommands,
		CommandsUnknown: errorText(survey.MissingCommandsErr),
	}
	seen.Sentinels, err = activeSentinels(survey)
	seen.SentinelsUnknown = errorText(err)
	if o.ReplicateUsers {
		list, _ := conn.Users(ctx) // A missing permission is reported below.
		seen.Users = list.Users
	}
	if survey.MissingCommandsErr != nil { // the user may not run COMMAND
		r, err := conn.CheckPermissions(ctx)
		seen.MissingCommands, seen.CommandsUnknown = r.Missing, errorText(err)
	}
	seen.MissingPermissions = i.checkOptionPermissions(ctx, target, o, survey.Info.Release())
	return seen, nil
}

// checkOptionPermissions returns the missing permissions that the options enabled in o need on an
// instance with the given release. Each test uses its own connection, which it leaves unusable. A test that
// cannot be run does not count as a refusal.
func (i Inspector) checkOptionPermissions(
	ctx context.Context,
	target redisconn.Target,
	o raftfsm.Options,
	server release.Release,
) (out []preflight.MissingPermission) {
	ask := func(question func(*redisconn.Conn)) {
		if conn, err := i.dialer.Dial(ctx, target, "sentineld-inspect"); err == nil {
			question(conn)
			_ = conn.Close()
		}
	}
	if o.KeepLostWrites == raftfsm.KeepLostWritesOn {
		ask(func(conn *redisconn.Conn) {
			if refusal, refused := errors.AsType[redisconn.ReplyError](conn.MayReadWrites(ctx)); refused {
				out = append(out, preflight.MissingPermission{
					Option: "keep-lost-writes", Permission: "+psync", Text: refusal.Text,
				})
			}
		})
	}
	if o.Fence {
		ask(func(conn *redisconn.Conn) {
			r, _ := conn.CheckPermissions(ctx)
			for _, command := range r.Options {
				out = append(out, preflight.MissingPermission{
					Option: "fence", Permission: "+" + strings.ReplaceAll(command, " ", "|"),
					Text: "no permission to run " + strings.ToUpper(command),
				})
			}
		})
	}
	needs := func(option string, rules []string) {
		if len(rules) > 0 {
			out = append(out, preflight.MissingPermission{
				Option: option, Permission: strings.Join(rules, " "), Text: "a command is denied or renamed",
				Grant: "ACL SETUSER " + cmp.Or(o.AuthUser, "default") + " " + strings.Join(rules, " "),
			})
		}
	}
	if o.Synchronous() {
		ask(func(conn *redisconn.Conn) {
			rules, _ := conn.MissingBarrierRules(ctx, server)
			needs(raftfsm.SyncOption, rules)
		})
	}
	if o.ReplicateUsers {
		ask(func(conn *redisconn.Conn) {
			rules, _ := conn.MissingUserRules(ctx)
			needs(raftfsm.ReplicateUsersOption, rules)
		})
	}
	return out
}

// errorText returns the message of err, or "" if err is nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// explainFailure reconnects to check whether an inspection failed with err because the instance is
// a Sentinel. If so, it returns an inspection with IsSentinel set. Otherwise it returns a new error
// that describes err for users and does not wrap it.
func (i Inspector) explainFailure(
	ctx context.Context,
	target redisconn.Target,
	err error,
) (preflight.Inspection, error) {
	// After a timeout, another connection would only double the wait.
	if redisconn.CauseOf(err) != raftfsm.CauseTimeout && i.isSentinel(ctx, target) {
		return preflight.Inspection{IsSentinel: true}, nil
	}
	return preflight.Inspection{}, errors.New(redisconn.DescribeError(err))
}

// isSentinel reports whether the server at the target identifies itself as a Sentinel.
func (i Inspector) isSentinel(ctx context.Context, target redisconn.Target) bool {
	conn, err := i.dialer.Dial(ctx, target, "")
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	reply, _ := conn.Do(ctx, "INFO", "server")
	text, _ := reply.(string)
	return strings.Contains(text, "redis_mode:sentinel")
}

// authRejection reports whether err is an authentication failure, and returns the instance's reply
// or a description of the failed TLS handshake.
func authRejection(err error) (string, bool) {
	if class, refused := redisconn.Refusal(err); !refused || class != detector.ReplyAuth {
		return "", false
	}
	if reply, ok := errors.AsType[redisconn.ReplyError](err); ok {
		return reply.Text, true
	}
	return "TLS handshake: " + redisconn.DescribeTLSError(err), true
}
