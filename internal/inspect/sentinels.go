package inspect

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/internal/redisconn"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// helloChannel is where Sentinels find each other.
const helloChannel = "__sentinel__:hello"

// mayBeSentinel reports whether a connection may be that of a Sentinel, or of a node like this one that listens to Sentinels.
func mayBeSentinel(c redisconn.Client) bool {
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
func (i Inspector) Hear(ctx context.Context, a raftfsm.Addr, o raftfsm.Options, many int) (heard []api.ActiveSentinel) {
	o.FormerAuthUser, o.FormerAuthPass = "", raftfsm.Secret{}
	conn, err := i.dialer.Dial(ctx, redisconn.TargetOf(&raftfsm.Master{Options: o}, a), listenerName)
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	// Listening ends with the context, or at once where the user has no right to the channel.
	_ = conn.Listen(ctx, helloChannel, func(message string) bool {
		if s, ok := parseHello(message); ok && !slices.Contains(heard, s) {
			heard = append(heard, s)
		}
		return len(heard) < many
	})
	return heard
}

// parseHello reads the hello message of a Sentinel: ip,port,id,... Others may write to the channel too.
func parseHello(message string) (api.ActiveSentinel, bool) {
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
