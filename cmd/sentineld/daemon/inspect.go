package daemon

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// inspector visits instances for preflight checks and for the doctor.
type inspector struct{ dialer *redisconn.Dialer }

// Inspect implements [api.Inspector].
func (i inspector) Inspect(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) (api.Inspection, error) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	target := redisconn.TargetOf(&raftfsm.Master{Options: o}, a)
	conn, err := i.dialer.Dial(ctx, target, "sentineld-inspect")
	if rejected, ok := authRejected(err); ok {
		return api.Inspection{AuthRejected: rejected, Handshake: redisconn.Handshake(err)}, nil
	}
	if err != nil {
		return i.orSentinel(ctx, target, err)
	}
	defer func() { _ = conn.Close() }()
	survey, err := conn.Survey(ctx, helloChannel, isSentinel)
	if rejected, ok := authRejected(err); ok {
		return api.Inspection{AuthRejected: rejected, Handshake: redisconn.Handshake(err)}, nil
	}
	if err != nil {
		return i.orSentinel(ctx, target, err)
	}
	seen := api.Inspection{Info: survey.Info, Lacks: survey.Lacks, LacksUnknown: words(survey.LacksUnknown)}
	seen.Sentinels, err = activeSentinels(survey)
	seen.SentinelsUnknown = words(err)
	if survey.LacksUnknown != nil { // the user has no right to COMMAND
		r, err := conn.Rights(ctx)
		seen.Lacks, seen.LacksUnknown = r.Missing, words(err)
	}
	seen.Refusals = i.refusals(ctx, target, o)
	return seen, nil
}

// refusals asks for what options need beyond a failover, each over a connection that the question ends. What cannot be found out is no refusal.
func (i inspector) refusals(ctx context.Context, target redisconn.Target, o raftfsm.Options) (out []api.Refusal) {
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

// words is the text of an error; "" for none.
func words(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// helloChannel is where Sentinels find each other.
const helloChannel = "__sentinel__:hello"

// isSentinel reports whether a connection may be that of a Sentinel, or of a node like this one that listens to Sentinels.
func isSentinel(c redisconn.Client) bool {
	return strings.HasPrefix(c.Name, "sentinel-") || c.Subscribed && (c.Name == "" || c.Name == listenerName)
}

// activeSentinels returns the Sentinels with connections to an instance: from the names of its clients, which identify them, or from the
// number of subscribers to their channel, which only shows that there are any. A user may have the right to one of the two alone.
func activeSentinels(survey *redisconn.Survey) ([]api.ActiveSentinel, error) {
	listening := survey.Listening
	var named, unnamed []api.ActiveSentinel
	for _, c := range survey.Clients {
		if c.Name == listenerName {
			listening-- // a node like this one
		} else if id, ok := strings.CutPrefix(c.Name, "sentinel-"); ok {
			id, _, _ = strings.Cut(id, "-") // -cmd or -pubsub
			named = append(named, api.ActiveSentinel{Host: c.Host, ID: id})
		} else {
			unnamed = append(unnamed, api.ActiveSentinel{Host: c.Host})
		}
	}
	switch {
	case survey.ListeningUnknown != nil && survey.ClientsUnknown != nil:
		return nil, errors.Join(survey.ListeningUnknown, survey.ClientsUnknown)
	case len(named) > 0:
		return named, nil
	case listening > 0 && len(unnamed) > 0:
		return unnamed, nil
	case listening > 0:
		return []api.ActiveSentinel{{}}, nil
	}
	return nil, nil
}

// listenerName is the name of a node's connection that listens to Sentinels.
const listenerName = "sentineld-listen"

// Hear implements [api.Inspector].
func (i inspector) Hear(ctx context.Context, a raftfsm.Addr, o raftfsm.Options, many int) (heard []api.ActiveSentinel) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	conn, err := i.dialer.Dial(ctx, redisconn.TargetOf(&raftfsm.Master{Options: o}, a), listenerName)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	// Listening ends with the context, or at once where the user has no right to the channel.
	_ = conn.Listen(ctx, helloChannel, func(message string) bool {
		if s, ok := helloOf(message); ok && !slices.Contains(heard, s) {
			heard = append(heard, s)
		}
		return len(heard) < many
	})
	return heard
}

// helloOf reads the hello message of a Sentinel: ip,port,id,... Others may write to the channel too.
func helloOf(message string) (api.ActiveSentinel, bool) {
	words := strings.Split(message, ",")
	if len(words) != 8 {
		return api.ActiveSentinel{}, false
	}
	port, err := strconv.ParseUint(words[1], 10, 16)
	if err != nil {
		return api.ActiveSentinel{}, false
	}
	a, err := raftfsm.NewAddr(words[0], int(port))
	return api.ActiveSentinel{Host: a.Host, Port: a.Port, ID: words[2], Master: words[4]}, err == nil && raftfsm.CheckHost(a.Host) == nil
}

// orSentinel finds out whether an instance failed with err because it is a Sentinel. Its error has err's words.
func (i inspector) orSentinel(ctx context.Context, target redisconn.Target, err error) (api.Inspection, error) {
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

func authRejected(err error) (string, bool) {
	if class, refused := redisconn.Refusal(err); !refused || class != detector.ReplyAuth {
		return "", false
	}
	if reply, ok := errors.AsType[redisconn.ReplyError](err); ok {
		return reply.Text, true
	}
	return "TLS handshake: " + redisconn.Handshake(err), true
}
