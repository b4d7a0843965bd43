package redisconn

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// IsLocalOnly reports whether the instance needs no password and accepts only local clients, because of
// protected-mode or bind. It returns false if the instance hides these settings, for example because of
// missing ACL permissions.
func (d *Dialer) IsLocalOnly(ctx context.Context, t Target) (bool, error) {
	anonymous := t
	anonymous.Pass = raftfsm.Secret{}
	c, err := d.Dial(ctx, anonymous, "")
	if err != nil {
		return false, err
	}
	defer func() { _ = c.Close() }()
	_, err = c.Do(ctx, "PING")
	if refused, ok := errors.AsType[ReplyError](err); ok {
		if !refused.isNoPerm() && detector.ClassifyReply(refused.Text) == detector.ReplyAuth {
			return false, nil
		}
	} else if err != nil {
		return false, err
	}
	if !t.Pass.IsZero() {
		// The group's user may have more permissions. If it is rejected, the default user is left.
		if err := c.auth(ctx, t); err != nil && !errors.Is(err, errPassword) {
			return false, err
		}
	}
	settings, refused, err := c.configGet(ctx, "protected-mode", "bind")
	if reply, ok := errors.AsType[ReplyError](refused); ok && !reply.isNoPerm() && !reply.isUnknown() {
		return false, refused // A temporary error, such as BUSY.
	}
	if err != nil {
		return false, err
	}
	return acceptsOnlyLocalClients(settings["protected-mode"], strings.Fields(settings["bind"])), nil
}

// acceptsOnlyLocalClients reports whether these settings keep other hosts out of an instance that has no
// password. Before version 7, Redis ignores protected-mode if bind is set. Such an instance counts as
// protected too, because its configuration asks for that.
func acceptsOnlyLocalClients(protectedMode string, bind []string) bool {
	return protectedMode == "yes" || len(bind) > 0 && !slices.ContainsFunc(bind, func(host string) bool {
		return !raftfsm.Addr{Host: strings.TrimPrefix(host, "-")}.IsLoopback()
	})
}
