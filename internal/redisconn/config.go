package redisconn

import (
	"context"
	"fmt"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// config reads settings with CONFIG GET. Settings that the instance does not know are missing from
// values. refused is set if any CONFIG GET got an error reply, and err if the connection failed.
func (c *Conn) config(ctx context.Context, names ...string) (values map[string]string, refused, err error) {
	commands := make([][]string, len(names))
	for i, name := range names {
		commands[i] = []string{"CONFIG", "GET", name}
	}
	replies, err := c.exchange(ctx, maxReply, commands...)
	if err != nil {
		return nil, nil, err
	}
	values = map[string]string{}
	for i, reply := range replies {
		switch r := reply.(type) {
		case ReplyError:
			refused = fmt.Errorf("config get: %w", r)
		case []any:
			if len(r) == 2 {
				values[names[i]], _ = r[1].(string)
			}
		}
	}
	return values, refused, nil
}

// Logins returns the password that the instance requires, and the credentials that it uses for its
// master. Values that it does not report are empty.
func (c *Conn) Logins(ctx context.Context) (requirepass, masterauth raftfsm.Secret, masteruser string, err error) {
	values, _, err := c.config(ctx, "requirepass", "masterauth", "masteruser")
	return raftfsm.NewSecret(values["requirepass"]), raftfsm.NewSecret(values["masterauth"]), values["masteruser"], err
}
