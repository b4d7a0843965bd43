package ctl

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/ctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// redisLogin is how a command reaches Redis itself. The cluster hands out no password, and its user need not have a right to any key.
type redisLogin struct {
	user, passwordFile string
	tls                bool
	caFile             string
	pair               certs.Pair
	// typed is the password that a person has typed, read that of the file. The file is read once, for it may be a pipe.
	typed, read string
}

// quietRedis keeps the Redis client's own complaints off the terminal.
var quietRedis = sync.OnceFunc(func() { redis.SetLogger(silence{}) })

func (l *redisLogin) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&l.user, "redis-user", "", "Redis ACL user name")
	f.StringVar(&l.passwordFile, "redis-password-file", "", "`FILE` that contains the Redis password (default: the value of REDISCLI_AUTH)")
	f.BoolVar(&l.tls, "redis-tls", false, "connect to Redis over TLS; implied by --redis-cacert and --redis-cert")
	f.StringVar(&l.caFile, "redis-cacert", "", "CA bundle `FILE` used to verify Redis server certificates")
	f.StringVar(&l.pair.Cert, "redis-cert", "", "client certificate `FILE` to present to Redis")
	f.StringVar(&l.pair.Key, "redis-key", "", "private key `FILE` for --redis-cert")
}

func (l *redisLogin) secure(m *sentinelv1.Master) bool {
	return l.tls || cmp.Or(l.caFile, l.pair.Cert) != "" || m.GetOptions().GetTls() == sentinelv1.TlsMode_TLS_MODE_YES
}

// cli is how redis-cli reaches an instance with the same login.
func (l *redisLogin) cli(m *sentinelv1.Master, at *sentinelv1.Address) string {
	line := fmt.Sprintf("redis-cli -h %s -p %d", text.Shell(at.GetHost()), at.GetPort())
	if l.passwordFile != "" {
		line = `REDISCLI_AUTH="$(cat ` + text.Args(l.passwordFile) + `)" ` + line
	}
	if l.typed != "" {
		line += " --askpass"
	}
	if l.secure(m) {
		line += " --tls"
	}
	for _, flag := range [][2]string{{"--user", l.user}, {"--cacert", l.caFile}, {"--cert", l.pair.Cert}, {"--key", l.pair.Key}} {
		if flag[1] != "" {
			line += " " + flag[0] + " " + text.Shell(flag[1])
		}
	}
	return line
}

// redisOptions are the login and TLS for an instance of a master.
func (a *app) redisOptions(l *redisLogin, m *sentinelv1.Master, at *sentinelv1.Address) (o redis.Options, err error) {
	if l.passwordFile != "" && l.read == "" {
		if l.read, err = a.value("@" + l.passwordFile); err != nil {
			return o, usagef("--redis-password-file: %w", err)
		}
	}
	o = redis.Options{
		Addr: client.HostPort(at), Username: l.user, Password: cmp.Or(l.read, l.typed, os.Getenv("REDISCLI_AUTH")), DialTimeout: a.set.timeout, ReadTimeout: a.set.timeout,
	}
	if l.user != "" && o.Password == "" {
		return o, usagef("--redis-user %s requires a password; set REDISCLI_AUTH or use --redis-password-file FILE", l.user)
	}
	if (l.pair.Cert == "") != (l.pair.Key == "") {
		return o, usagef("--redis-cert and --redis-key must be used together")
	}
	if l.secure(m) {
		store, err := certs.New(certs.Files{Server: l.pair, CAFile: l.caFile})
		if err != nil {
			return o, usagef("%w", err)
		}
		o.TLSConfig = store.Client(at.GetHost())
	}
	return o, nil
}

// dialRedis connects to an instance of a master, which must have a role.
func (a *app) dialRedis(ctx context.Context, l *redisLogin, m *sentinelv1.Master, at *sentinelv1.Address, role string) (*replay.Server, error) {
	o, err := a.redisOptions(l, m, at)
	if err != nil {
		return nil, err
	}
	quietRedis()
	s, err := replay.Dial(ctx, o, m.GetOptions().GetRenameCommand(), role)
	if in, ok := a.stdin.(*os.File); ok && o.Password == "" && redis.HasErrorPrefix(err, "NOAUTH") {
		if l.typed = terminal.Password(in, a.stderr, "Redis password: "); l.typed != "" {
			return a.dialRedis(ctx, l, m, at, role)
		}
	}
	var broken net.Error
	if errors.As(err, &broken) || errors.Is(err, io.EOF) || errors.As(err, new(*tls.CertificateVerificationError)) {
		return nil, failedf("%w; if Redis is running at that address and uses TLS, specify --redis-cacert FILE, --redis-cert FILE and --redis-key FILE", err)
	}
	return s, redisError(err)
}

// redisError says how to log in where Redis asks for that.
func redisError(err error) error {
	if redis.HasErrorPrefix(err, "NOAUTH") || redis.HasErrorPrefix(err, "WRONGPASS") || redis.HasErrorPrefix(err, "NOPERM") {
		return &exitError{exitForbidden, fmt.Errorf("%w\nauthenticate as a Redis user that may read and write the keys: "+
			"pass the user with --redis-user NAME, and the password with REDISCLI_AUTH or --redis-password-file FILE", err)}
	}
	return err
}
