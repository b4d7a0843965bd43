// Package session connects sentinelctl to a cluster. It applies the connection flags and the
// request timeout, and reads the cluster state with or without a leader.
package session

import (
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/localkey"
)

// Settings are the connection flags.
type Settings struct {
	// Endpoints lists the gRPC addresses of the nodes, separated by commas or spaces.
	Endpoints string
	// Timeout limits each request.
	Timeout time.Duration
	// Local makes reads use the contacted node's local state without asking the leader.
	Local bool
	// User is empty for the default user, and PasswordFile is empty if there is no password.
	User, PasswordFile string
	// PreferredLogins are tried in order before User. They apply only if there is a PasswordFile.
	PreferredLogins []Login
	// TLS enables TLS. Setting any of the three files also enables it.
	TLS                       bool
	CAFile, CertFile, KeyFile string
	// TLSFrom enables TLS with the settings in a node's configuration file, unless one of the three files is set.
	TLSFrom string
	// DialOptions are added to the options that follow from the other fields.
	DialOptions []grpc.DialOption
}

// EndpointList returns the addresses in Endpoints.
func (s *Settings) EndpointList() []string {
	return strings.FieldsFunc(s.Endpoints, func(r rune) bool { return r == ',' || r == ' ' })
}

// Session is the connection of one command to the cluster. It connects on first use, so the
// settings can be changed until then. After that first use, it is safe for concurrent use.
type Session struct {
	Settings Settings
	API      API

	console *console.Console
	// password caches the contents of Settings.PasswordFile.
	password string
	cluster  *client.Client

	unconfirmed unconfirmedChanges
	faults      faultRecorder
}

// New returns a session that prints its warnings on c. The session connects on first use, so its
// Settings can be filled in afterwards.
func New(c *console.Console) *Session {
	s := &Session{console: c}
	s.API = newAPI(lazyConn{s})
	return s
}

// Client returns the client for the cluster, and creates it on the first call. A nil error does not
// mean that a node is reachable. Invalid connection settings are a usage error.
func (s *Session) Client() (*client.Client, error) {
	if s.cluster != nil {
		return s.cluster, nil
	}
	login, err := s.loginOptions()
	if err != nil {
		return nil, err
	}
	creds, err := s.transportCredentials()
	if err != nil {
		return nil, err
	}
	// The nodes use the agent to distinguish operators from applications.
	agent := []grpc.DialOption{grpc.WithUserAgent("sentinelctl")}
	secure := s.faults.dialOptions(creds)
	proof := localkey.DialOptions(secretMethods...)
	c, err := client.Dial(s.Settings.EndpointList(),
		slices.Concat(agent, secure, login, proof, s.unconfirmed.dialOptions(), s.Settings.DialOptions)...)
	if err != nil {
		return nil, exit.Usagef("%w", err)
	}
	s.cluster = c
	return c, nil
}

// loginOptions returns the dial options for authentication, or nil if there are no credentials. A
// user without a password file is a usage error.
func (s *Session) loginOptions() ([]grpc.DialOption, error) {
	if s.Settings.User == "" && s.Settings.PasswordFile == "" {
		return nil, nil
	}
	if s.Settings.PasswordFile == "" {
		return nil, exit.Usagef("--user %s also requires --password-file FILE", s.Settings.User)
	}
	password, err := s.Password()
	if preferred := s.Settings.PreferredLogins; len(preferred) > 0 {
		f := &fallbackLogin{logins: append(slices.Clip(preferred), Login{s.Settings.User, password})}
		return f.dialOptions(), err
	}
	return []grpc.DialOption{client.WithLogin(s.Settings.User, password)}, err
}

// Password returns the password for the nodes, or "" if there is none. The password is cached,
// because its file may be a pipe.
func (s *Session) Password() (password string, err error) {
	if s.password == "" && s.Settings.PasswordFile != "" {
		s.password, err = s.console.ReadPasswordFile(s.Settings.PasswordFile)
		if errors.Is(err, fs.ErrPermission) {
			return "", exit.Usagef("--password-file: %w; use sudo, or set SENTINELCTL_PASSWORD_FILE to a copy that "+
				"you can read", err)
		}
		if err != nil {
			return "", exit.Usagef("--password-file: %w", err)
		}
	}
	return s.password, nil
}

// UsePassword makes later requests reconnect with a password other than the one in the password
// file. No request may be in flight.
func (s *Session) UsePassword(password string) {
	s.Close()
	s.cluster, s.password = nil, password
}

// transportCredentials returns the credentials for TLS, or those for plaintext if TLS is disabled.
func (s *Session) transportCredentials() (credentials.TransportCredentials, error) {
	config, err := s.TLSConfig("")
	if config == nil {
		return insecure.NewCredentials(), err
	}
	return credentials.NewTLS(config), nil
}

// TLSConfig returns the TLS configuration for a host, or nil if TLS is disabled. An empty host
// stands for whichever host is dialled. Each call reads the certificate files again.
func (s *Session) TLSConfig(host string) (*tls.Config, error) {
	set := s.Settings
	hasFiles := set.CAFile != "" || set.CertFile != "" || set.KeyFile != ""
	if !hasFiles && set.TLSFrom != "" {
		return nodeTLSConfig(set.TLSFrom, host)
	}
	if !hasFiles && !set.TLS {
		return nil, nil
	}
	if (set.CertFile == "") != (set.KeyFile == "") {
		return nil, exit.Usagef("--cert and --key must be used together")
	}
	store, err := certs.New(certs.Files{
		Server: certs.Pair{Cert: set.CertFile, Key: set.KeyFile}, CAFile: set.CAFile, VerifyHostname: true,
	})
	if err != nil {
		return nil, exit.Usagef("%w", err)
	}
	return store.Client(host), nil
}

// Close closes the connection, if there is one.
func (s *Session) Close() {
	if s.cluster != nil {
		// No request is in flight, so an error does not matter.
		_ = s.cluster.Close()
	}
}

// WithTimeout returns a context that expires after the request timeout.
func (s *Session) WithTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.Settings.Timeout)
}
