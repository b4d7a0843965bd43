package rotate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// instance is a Redis instance of the group. Its connection stays authenticated when a password is removed.
type instance struct {
	state  *sentinelv1.Instance
	server *replay.Server
	// rules are those of the rotated user.
	rules   redisacl.Rules
	release release.Release
	users   redisacl.Users
	// These are the instance's settings. configFile and aclFile are empty if it has no such file.
	configFile, aclFile, masterUser, masterAuth, requirePass string
	// allowsRewrite is the group's option config-rewrite.
	allowsRewrite bool
}

func (in *instance) String() string { return client.HostPort(in.state.GetAddress()) }

func addresses(instances []*instance) (all []string) {
	for _, in := range instances {
		all = append(all, in.String())
	}
	return all
}

func join(instances []*instance) string { return text.JoinFirstFew(addresses(instances), ", ") }

// dial connects with the operator's credentials. If the operator is the rotated user, the instance may
// already have lost the old password, so dial also tries the new password.
func (r *Rotation) dial(ctx context.Context, m *sentinelv1.Master, at *sentinelv1.Address) (*replay.Server, error) {
	server, err := r.Redis.Dial(ctx, m, at, "")
	isRejected := redis.HasErrorPrefix(err, "WRONGPASS") || redis.HasErrorPrefix(err, "NOAUTH")
	if isRejected && cmp.Or(r.Redis.User, redisacl.DefaultUser) == r.Account {
		var o redis.Options
		if o, err = r.Redis.Options(m, at); err != nil {
			return nil, err
		}
		o.Password = r.password
		server, err = replay.Dial(ctx, o, m.GetOptions().GetRenameCommand(), "")
	}
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return nil, explainReply(client.HostPort(at), "the connection", reply, r.password)
	}
	if err != nil && ctx.Err() == nil && exit.Code(err, false, false) != exit.Usage {
		return nil, refusef("instance %s is unreachable, and a rotation needs every instance: %v\n"+
			"Start the instance. If it is gone for good, remove it with sentinelctl forget", client.HostPort(at), err)
	}
	return server, err
}

// explainReply turns an error reply into an error with a hint. It removes hashes and the secret, if any.
func explainReply(addr, request string, reply error, secret string) error {
	message := redisacl.Redact(reply.Error())
	if secret != "" {
		message = strings.ReplaceAll(message, "'"+secret+"'", "'******'")
	}
	err := fmt.Errorf("%s rejected %s: %s", addr, request, message)
	switch code, _, _ := strings.Cut(message, " "); {
	case code == "NOAUTH", code == "WRONGPASS", code == "NOPERM":
		return exit.With(exit.Forbidden, fmt.Errorf("%w\nAuthenticate as a Redis administrator: pass the user with "+
			"--redis-user NAME, and its present password with REDISCLI_AUTH or --redis-password-file FILE", err))
	case strings.HasPrefix(message, "ERR unknown command"):
		return exit.Failedf("%w\nThe command needs Redis 6.0 or later. If a Redis command is renamed, "+
			"add it to the master's option rename-command", err)
	}
	return exit.With(exit.Failed, err)
}

// do sends a command with a subcommand. If the command has a password, it must be the last argument.
func (in *instance) do(ctx context.Context, command ...string) ([]string, error) {
	values, err := in.server.Do(ctx, command...)
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return nil, explainReply(in.String(), command[0]+" "+command[1], reply, command[len(command)-1])
	}
	if err != nil && ctx.Err() == nil {
		if isChange(command) {
			return nil, exit.With(exit.Unknown, err)
		}
		return nil, exit.With(exit.Failed, err)
	}
	return values, err
}

// isChange reports whether a command changes the users or the configuration of an instance.
func isChange(command []string) bool {
	switch command[0] + " " + command[1] {
	case "ACL SETUSER", "ACL SAVE", "CONFIG SET", "CONFIG REWRITE":
		return true
	}
	return false
}

// read reads the instance's settings and the rules of the user.
func (in *instance) read(ctx context.Context, user string) (err error) {
	info, err := in.server.Info(ctx, "server")
	if err != nil {
		return err
	}
	in.release, in.configFile = release.FromInfo(info), info["config_file"]
	for name, value := range map[string]*string{
		"aclfile": &in.aclFile, "masteruser": &in.masterUser, "masterauth": &in.masterAuth, "requirepass": &in.requirePass,
	} {
		if *value, err = in.setting(ctx, name); err != nil {
			return err
		}
	}
	return in.readRules(ctx, user)
}

func (in *instance) readRules(ctx context.Context, user string) error {
	lines, err := in.do(ctx, "ACL", "LIST")
	in.users = redisacl.Parse(lines).Users
	in.rules = in.users.Rules(user)
	return err
}

// hasNamedUsers reports whether the instance has a user besides default.
func (in *instance) hasNamedUsers() bool {
	return slices.ContainsFunc(in.users, func(u redisacl.User) bool { return u.Name != redisacl.DefaultUser })
}

// setting returns the value of a configuration parameter, or "" if it is not set.
func (in *instance) setting(ctx context.Context, name string) (string, error) {
	reply, err := in.do(ctx, "CONFIG", "GET", name)
	if len(reply) != 2 {
		return "", err
	}
	return reply[1], nil
}

func (in *instance) hasPassword(hash string) bool { return slices.Contains(in.rules.Hashes(), hash) }

// checkSavable refuses if saving the users would write a file that Redis cannot read back.
func (in *instance) checkSavable() error {
	for _, u := range in.users {
		var reason string
		if in.savesUsersByRewrite() {
			reason = u.WhyUnreadable()
		} else if in.aclFile != "" {
			reason = u.WhyUnreadableInACLFile()
		}
		if reason != "" {
			return refusef("%s may fail to restart after saving Redis user %s, because %s; "+
				"change or delete that user first", in, raftfsm.QuoteUserName(u.Name), reason)
		}
	}
	return nil
}

// saveUsers writes the users to the aclfile, or else to the configuration file.
func (in *instance) saveUsers(ctx context.Context) error {
	if in.aclFile == "" {
		return in.saveSettings(ctx)
	}
	_, err := in.do(ctx, "ACL", "SAVE")
	return err
}

// canSaveSettings reports whether the instance has a configuration file that may be rewritten.
func (in *instance) canSaveSettings() bool { return in.configFile != "" && in.allowsRewrite }

// savesUsersByRewrite reports whether saving the users rewrites the configuration file.
func (in *instance) savesUsersByRewrite() bool { return in.aclFile == "" && in.canSaveSettings() }

// saveSettings rewrites the configuration file, if that is possible and allowed.
func (in *instance) saveSettings(ctx context.Context) error {
	if !in.canSaveSettings() {
		return nil
	}
	_, err := in.do(ctx, "CONFIG", "REWRITE")
	return err
}
