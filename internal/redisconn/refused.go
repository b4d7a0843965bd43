package redisconn

import (
	"context"
	"strings"
)

// Refused are the commands that an instance has refused a user, with its replies. Redis writes each refusal to its ACL LOG, which people watch.
type Refused map[string]ReplyError

// Spare has the connection send no command again that is in r, but answer it as the instance did. What is refused from now on is added to r.
func (c *Conn) Spare(r Refused) { c.refused = r }

// sendUnrefused is an exchange without the commands that were refused before.
func (c *Conn) sendUnrefused(ctx context.Context, limit int, commands [][]string) ([]any, error) {
	replies := make([]any, len(commands))
	var fresh [][]string
	var places []int
	for i, command := range commands {
		if refusal, known := c.refused[strings.Join(command, " ")]; known {
			replies[i] = refusal
		} else {
			fresh, places = append(fresh, command), append(places, i)
		}
	}
	if len(fresh) == 0 {
		return replies, nil
	}
	got, err := c.send(ctx, limit, fresh)
	if err != nil {
		return nil, err
	}
	for i, reply := range got {
		replies[places[i]] = reply
		if refusal, is := reply.(ReplyError); is && (refusal.forbids() || refusal.isUnknown()) {
			c.refused[strings.Join(fresh[i], " ")] = refusal
		}
	}
	return replies, nil
}
