package instance

import (
	"context"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Setup reads what an instance is compared by, with the settings of these names, none of which may be a password.
func (c *Conn) Setup(ctx context.Context, names ...string) (s detector.Setup, err error) {
	if s.Settings, _, err = c.config(ctx, names...); err != nil {
		return s, err
	}
	replies, err := c.exchange(ctx, maxList, []string{"INFO", "server"}, []string{"INFO", "modules"}, []string{"ACL", "LIST"})
	if err != nil {
		return s, err
	}
	server, _ := replies[0].(string)
	modules, _ := replies[1].(string)
	for line := range strings.Lines(server + "\n" + modules) {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), ":"); name {
		case "config_file":
			s.File = value != ""
		case "module": // name=search,ver=20809,api=1,...
			value, _, _ = strings.Cut(strings.TrimPrefix(value, "name="), ",api=")
			s.Modules = append(s.Modules, strings.Replace(value, ",ver=", " ", 1))
		}
	}
	slices.Sort(s.Modules)
	users, listed := replies[2].([]any)
	if !listed {
		s.UsersUnknown = c.wrong("acl", replies[2]).Error()
		return s, nil
	}
	s.Users = map[string]raftfsm.Secret{}
	for _, user := range users {
		line, _ := user.(string)
		name, rules, _ := strings.Cut(strings.TrimPrefix(line, "user "), " ")
		s.Users[name] = raftfsm.NewSecret(rules)
	}
	return s, nil
}
