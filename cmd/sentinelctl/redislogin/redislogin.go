// Package redislogin connects sentinelctl directly to Redis, with the operator's credentials. The
// cluster never reveals a password, and its own Redis user needs no ACL permission for any key.
package redislogin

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
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Flags are the credentials and TLS settings for Redis.
type Flags struct {
	User, PasswordFile string
	TLS                bool
	CAFile             string
	Pair               certs.Pair
}

// Args returns the flags as they are typed in a shell, each followed by a space.
func (f Flags) Args() (args string) {
	if f.TLS {
		args = "--redis-tls "
	}
	for _, flag := range [][2]string{
		{"user", f.User},
		{"password-file", f.PasswordFile},
		{"cacert", f.CAFile},
		{"cert", f.Pair.Cert},
		{"key", f.Pair.Key},
	} {
		if flag[1] != "" {
			args += "--redis-" + flag[0] + " " + text.Shell(flag[1]) + " "
		}
	}
	return args
}

// Dialer connects to the instances of a master. It reads or prompts for the password at most once.
type Dialer struct {
	Flags
	Console *console.Console
	// Timeout limits each connection attempt and each read.
	Timeout time.Duration

	// typedPassword is from the prompt, and filePassword from PasswordFile. The file is read only
	// once, because it may be a pipe.
	typedPassword, filePassword string
}

// usesTLS reports whether a TLS flag is set, or the master's tls option is yes.
func (d *Dialer) usesTLS(m *sentinelv1.Master) bool {
	return d.TLS || cmp.Or(d.CAFile, d.Pair.Cert) != "" || m.GetOptions().GetTls() == sentinelv1.TlsMode_TLS_MODE_YES
}

// CLICommand returns a redis-cli command line that connects to an instance with the same
// credentials. It never contains the password.
func (d *Dialer) CLICommand(m *sentinelv1.Master, at *sentinelv1.Address) string {
	line := fmt.Sprintf("redis-cli -h %s -p %d", text.Shell(at.GetHost()), at.GetPort())
	if d.PasswordFile != "" {
		line = `REDISCLI_AUTH="$(cat ` + text.Args(d.PasswordFile) + `)" ` + line
	}
	if d.typedPassword != "" {
		line += " --askpass"
	}
	if d.usesTLS(m) {
		line += " --tls"
	}
	for _, flag := range [][2]string{
		{"--user", d.User}, {"--cacert", d.CAFile}, {"--cert", d.Pair.Cert}, {"--key", d.Pair.Key},
	} {
		if flag[1] != "" {
			line += " " + flag[0] + " " + text.Shell(flag[1])
		}
	}
	return line
}

// Options returns the client options for the instance of m at the given address, without connecting
// or prompting. The password comes from PasswordFile, an earlier prompt or REDISCLI_AUTH, in that
// order. With CAFile, the server's certificate chain is verified, but its host name is not.
func (d *Dialer) Options(m *sentinelv1.Master, at *sentinelv1.Address) (o redis.Options, err error) {
	if d.PasswordFile != "" && d.filePassword == "" {
		if d.filePassword, err = d.Console.ReadPasswordFile(d.PasswordFile); err != nil {
			return o, exit.Usagef("--redis-password-file: %w", err)
		}
	}
	o = redis.Options{
		Addr: client.HostPort(at), Username: d.User,
		Password: cmp.Or(d.filePassword, d.typedPassword, os.Getenv("REDISCLI_AUTH")), DialTimeout: d.Timeout,
		ReadTimeout: d.Timeout,
	}
	if d.User != "" && o.Password == "" {
		return o,
			exit.Usagef("--redis-user %s requires a password; set REDISCLI_AUTH or use --redis-password-file FILE",
				d.User)
	}
	if (d.Pair.Cert == "") != (d.Pair.Key == "") {
		return o, exit.Usagef("--redis-cert and --redis-key must be used together")
	}
	if d.usesTLS(m) {
		store, err := certs.New(certs.Files{Server: d.Pair, CAFile: d.CAFile})
		if err != nil {
			return o, exit.Usagef("%w", err)
		}
		o.TLSConfig = store.Client(at.GetHost())
	}
	return o, nil
}

// Dial connects to an instance of m, and checks that it has the given role ("master" or "slave"),
// unless role is empty.
// If Redis requires a password and none was given, Dial prompts for it on the terminal.
func (d *Dialer) Dial(
	ctx context.Context,
	m *sentinelv1.Master,
	at *sentinelv1.Address,
	role string,
) (*replay.Server, error) {
	o, err := d.Options(m, at)
	if err != nil {
		return nil, err
	}
	SilenceClientLog()
	s, err := replay.Dial(ctx, o, m.GetOptions().GetRenameCommand(), role)
	if o.Password == "" && redis.HasErrorPrefix(err, "NOAUTH") {
		if d.typedPassword = d.Console.ReadPassword(ctx, "Redis password: "); d.typedPassword != "" {
			return d.Dial(ctx, m, at, role)
		}
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, exit.Failedf("%w", err)
	}
	if mayBeTLSMismatch(err) {
		return nil, exit.Failedf("%w; if Redis is running at that address and uses TLS, "+
			"specify --redis-cacert FILE, --redis-cert FILE and --redis-key FILE", err)
	}
	return s, WithLoginHint(err)
}

// mayBeTLSMismatch reports whether missing or wrong TLS flags could have caused an error of the first command.
func mayBeTLSMismatch(err error) bool {
	return errors.As(err, new(net.Error)) || errors.Is(err, io.EOF) ||
		errors.As(err, new(*tls.CertificateVerificationError))
}

// WithLoginHint adds instructions and the exit code [exit.Forbidden] to an authentication or ACL
// error from Redis. Other errors are returned unchanged.
func WithLoginHint(err error) error {
	if redis.HasErrorPrefix(err, "NOAUTH") || redis.HasErrorPrefix(err, "WRONGPASS") ||
		redis.HasErrorPrefix(err, "NOPERM") {
		return exit.With(exit.Forbidden,
			fmt.Errorf("%w\nauthenticate as a Redis user that may read and write the keys: "+
				"pass the user with --redis-user NAME, and the password with REDISCLI_AUTH or --redis-password-file FILE",
				err))
	}
	return err
}

// SilenceClientLog disables the log of go-redis for the whole process. The errors that go-redis
// returns are sufficient.
var SilenceClientLog = sync.OnceFunc(func() { redis.SetLogger(discardLogger{}) })

// discardLogger is a go-redis logger that prints nothing.
type discardLogger struct{}

func (discardLogger) Printf(context.Context, string, ...any) {}
