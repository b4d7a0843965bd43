package inspect

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/api/preflight"
	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// helloChannel is the Pub/Sub channel on which Sentinels discover each other.
const helloChannel = "__sentinel__:hello"

// mayBeSentinel reports whether a client may be a Sentinel, or a sentineld node that is listening
// for Sentinels.
func mayBeSentinel(c redisconn.Client) bool {
	return strings.HasPrefix(c.Name, "sentinel-") || c.Subscribed && (c.Name == "" || c.Name == listenerName)
}

// activeSentinels returns the Sentinel connections of an instance, identified by their client
// names. Without such names, it returns the unnamed subscribers if the hello channel has any, or
// one empty entry if no client is listed. The user may be permitted to read only the client list or
// only the subscriber count, so an error is returned only if both are unknown.
func activeSentinels(survey *redisconn.Survey) ([]preflight.ActiveSentinel, error) {
	listening := survey.Subscribers
	var named, unnamed []preflight.ActiveSentinel
	for _, c := range survey.Clients {
		if c.Name == listenerName {
			listening-- // a sentineld node, not a Sentinel
		} else if id, ok := strings.CutPrefix(c.Name, "sentinel-"); ok {
			id, _, _ = strings.Cut(id, "-") // -cmd or -pubsub
			named = append(named, preflight.ActiveSentinel{Host: c.Host, ID: id})
		} else {
			unnamed = append(unnamed, preflight.ActiveSentinel{Host: c.Host})
		}
	}
	switch {
	case survey.SubscribersErr != nil && survey.ClientsErr != nil:
		return nil, errors.Join(survey.SubscribersErr, survey.ClientsErr)
	case len(named) > 0:
		return named, nil
	case listening > 0 && len(unnamed) > 0:
		return unnamed, nil
	case listening > 0:
		return []preflight.ActiveSentinel{{}}, nil
	}
	return nil, nil
}

// listenerName is the client name of a node's subscription to the hello channel.
const listenerName = "sentineld-listen"

// ListenForSentinels implements [preflight.Inspector]. It collects distinct hello messages from the
// instance at a until it has as many as requested or ctx is done. Errors are not reported; they
// only end the listening early.
func (i Inspector) ListenForSentinels(
	ctx context.Context,
	a raftfsm.Addr,
	o raftfsm.Options,
	many int,
) (heard []preflight.ActiveSentinel) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	conn, err := i.dialer.Dial(ctx, redisconn.TargetOf(&raftfsm.Master{Options: o}, a), listenerName)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	// Listen returns when ctx is done, or immediately if the user may not subscribe.
	_ = conn.Listen(ctx, helloChannel, func(message string) bool {
		if s, ok := parseHello(message); ok && !slices.Contains(heard, s) {
			heard = append(heard, s)
		}
		return len(heard) < many
	})
	return heard
}

// parseHello parses a Sentinel's hello message, "ip,port,id,epoch,master name,master ip,master port,master epoch". It
// returns false for anything else, because any client can publish on the channel.
func parseHello(message string) (preflight.ActiveSentinel, bool) {
	fields := strings.Split(message, ",")
	if len(fields) != 8 {
		return preflight.ActiveSentinel{}, false
	}
	a := parseHelloAddr(fields[0], fields[1])
	return preflight.ActiveSentinel{
		Host: a.Host, Port: a.Port, ID: fields[2], Master: fields[4], MasterAddr: parseHelloAddr(fields[5], fields[6]),
	}, !a.IsZero()
}

// parseHelloAddr returns an address of a hello message, or the zero value if it is invalid.
func parseHelloAddr(host, port string) raftfsm.Addr {
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || raftfsm.CheckHost(host) != nil {
		return raftfsm.Addr{}
	}
	a, _ := raftfsm.NewAddr(host, int(number))
	return a
}
