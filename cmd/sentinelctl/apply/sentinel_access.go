package apply

import (
	"crypto/tls"
	"os"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// SentinelLogin holds the credentials for the Redis Sentinels.
type SentinelLogin struct{ User, Password string }

// sentinelAccess describes how import connects to the Sentinels.
type sentinelAccess struct {
	SentinelLogin
	tls config.TLS
}

// newSentinelAccess returns the settings with which the Sentinel that has the configuration file at path connects to
// the others. Credentials in login take precedence. A pipe is skipped, because the options must be read from it later.
// So is a file whose access settings are invalid, because its options can still be valid.
func newSentinelAccess(login SentinelLogin, path string) sentinelAccess {
	access := sentinelAccess{SentinelLogin: login}
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return access
	}
	in, _ := files.Input(path) // Only relative paths need it.
	s, _, err := config.ParseSentinelAccess(in)
	if err != nil {
		return access
	}
	access.tls = s.TLS
	if login == (SentinelLogin{}) {
		access.SentinelLogin = SentinelLogin{User: s.PeerUser, Password: s.PeerPassword}
	}
	return access
}

// tlsConfig returns the TLS configuration for the Sentinel at HOST:PORT, or nil if that is not the TLS port.
func (s sentinelAccess) tlsConfig(at string) (*tls.Config, error) {
	addr, err := raftfsm.ParseAddr(at)
	if err != nil || int(addr.Port) != s.tls.Port {
		return nil, err
	}
	return session.ClientTLS(s.tls, addr.Host)
}
