package redisconn

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// configGet reads settings with CONFIG GET. Settings that the instance does not know are missing
// from values. refused is set if any CONFIG GET got an error reply, and err if the connection
// failed.
func (c *Conn) configGet(ctx context.Context, names ...string) (values map[string]string, refused, err error) {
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

// Credentials returns the password that the instance requires, and the credentials that it uses for
// its master. Values that it does not report are empty. A rejected CONFIG GET is not an error.
func (c *Conn) Credentials(ctx context.Context) (requirepass, masterauth raftfsm.Secret, masteruser string, err error) {
	values, _, err := c.configGet(ctx, "requirepass", "masterauth", "masteruser")
	return raftfsm.NewSecret(values["requirepass"]), raftfsm.NewSecret(values["masterauth"]), values["masteruser"], err
}

// reportedSettings lists the settings that [Conn.Settings] reads.
var reportedSettings = append([]string{
	"maxmemory", "maxmemory-policy", "appendonly", "replica-priority", "replica-read-only",
	"masterauth", "repl-diskless-sync", "repl-diskless-sync-delay", "repl-diskless-sync-max-replicas",
	"client-output-buffer-limit", "repl-timeout", "notify-keyspace-events",
}, detector.ProfileSettings...)

// Settings returns the instance's memory, persistence, replication, notification and password settings,
// keyed by their redis.conf names. A password is reported as "set", or as "" if there is none. Settings that
// the instance does not report are omitted. If CONFIG GET is rejected, unknown is the reason, and
// the result has only the settings in info, which is the result of [Conn.DefaultInfo].
func (c *Conn) Settings(ctx context.Context, info string) (settings map[string]string, unknown error, err error) {
	settings = map[string]string{}
	copyInfoSettings(info, settings)
	values, unknown, err := c.configGet(ctx, reportedSettings...)
	maps.Copy(settings, values)
	for _, name := range []string{"requirepass", "masterauth"} {
		if settings[name] != "" {
			settings[name] = "set"
		}
	}
	return settings, unknown, err
}

// copyInfoSettings copies the settings that appear in an INFO text into the map, under their
// redis.conf names.
func copyInfoSettings(text string, into map[string]string) {
	yesOrNo := map[string]string{"1": "yes", "0": "no"}
	for name, value := range detector.InfoFields(text) {
		switch name {
		case "maxmemory":
			if _, err := strconv.ParseInt(value, 10, 64); err == nil {
				into["maxmemory"] = value
			}
		case "maxmemory_policy":
			into["maxmemory-policy"] = value
		case "aof_enabled":
			into["appendonly"] = yesOrNo[value]
		case "repl_backlog_size":
			into["repl-backlog-size"] = value
		case "slave_read_only":
			into["replica-read-only"] = yesOrNo[value]
		}
	}
}

// MemoryLimit returns the instance's memory limit according to INFO, or nil if it cannot be read.
func (c *Conn) MemoryLimit(ctx context.Context) *detector.MemoryLimit {
	reply, _ := c.Do(ctx, "INFO", "memory")
	text, _ := reply.(string)
	settings := map[string]string{}
	copyInfoSettings(text, settings)
	bytes, known := settings["maxmemory"]
	if !known {
		return nil
	}
	return &detector.MemoryLimit{Bytes: strings.Clone(bytes), Policy: strings.Clone(settings["maxmemory-policy"])}
}

// SavesNothing reports whether the save setting is empty, so that the instance writes no RDB file
// even on a clean shutdown. It returns false if the setting cannot be read.
func (c *Conn) SavesNothing(ctx context.Context) bool {
	values, _, _ := c.configGet(ctx, "save")
	save, known := values["save"]
	return known && save == ""
}
