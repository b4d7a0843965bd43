package redisconn

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
)

// Setup reads the configuration that is checked for drift: the named settings, the modules and the
// ACL users. A rejected command is not an error; its part of the result stays empty. The names must
// not include password settings, because values are not masked.
func (c *Conn) Setup(ctx context.Context, names ...string) (s detector.Setup, err error) {
	if s.Settings, _, err = c.configGet(ctx, names...); err != nil {
		return s, err
	}
	replies, err := c.exchange(ctx, maxLargeReply, []string{"INFO", "server"}, []string{"INFO", "modules"}, aclList)
	if err != nil {
		return s, err
	}
	server, _ := replies[0].(string)
	for name, value := range detector.InfoFields(server) {
		if name == "config_file" {
			s.File = value != ""
		}
	}
	modules, _ := replies[1].(string)
	for name, version := range modulesIn(modules) {
		s.Modules = append(s.Modules, name+" "+version)
	}
	slices.Sort(s.Modules)
	if s.List, err = c.parseUsers(replies[2]); err != nil {
		s.UsersUnknown = err.Error()
	}
	return s, nil
}

// Modules returns the sorted names of the loaded modules: an empty slice if there are none, and nil
// if INFO fails. It omits "lua", which Valkey 9.1 lists as a module although every other server has
// Lua built in.
func (c *Conn) Modules(ctx context.Context) []string {
	reply, _ := c.Do(ctx, "INFO", "modules")
	info, ok := reply.(string)
	if !ok {
		return nil
	}
	return ModuleNames(info)
}

// ModuleNames returns the result of [Conn.Modules] for an INFO text.
func ModuleNames(info string) []string {
	names := []string{}
	for name := range modulesIn(info) {
		if name != "lua" {
			names = append(names, strings.Clone(name))
		}
	}
	slices.Sort(names)
	return names
}

// modulesIn yields the name and version from each line of the form
// module:name=search,ver=20809,api=1.
func modulesIn(info string) iter.Seq2[string, string] {
	return func(yield func(name, version string) bool) {
		for field, value := range detector.InfoFields(info) {
			module, ok := strings.CutPrefix(value, "name=")
			if field != "module" || !ok {
				continue
			}
			name, rest, _ := strings.Cut(module, ",ver=")
			version, _, _ := strings.Cut(rest, ",")
			if !yield(name, version) {
				return
			}
		}
	}
}
