package access

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/doctor"
	"github.com/raftsentinel/raftsentinel/internal/acl"
)

// maxRecorded limits the number of refused hosts, and that of disconnected clients, in a [LoginRecord].
const maxRecorded = 256

// Credentials are the means by which a connection has authenticated.
type Credentials struct {
	User string
	// PasswordHash is the SHA-256 hash of the password, or zero if the client sent none.
	PasswordHash  [sha256.Size]byte
	ByCertificate bool
}

// areValid reports whether a new connection could authenticate with the credentials.
func (c Credentials) areValid(users acl.Users) bool {
	u, _ := users.Get(c.User) // An unknown user is not enabled.
	return c.ByCertificate && u.On || u.AcceptsHash(hex.EncodeToString(c.PasswordHash[:]))
}

// SentinelClient is a connection that looks up masters, or subscribes to their events.
type SentinelClient struct {
	Host string
	Credentials
}

// LoginRecord remembers which clients a node has refused and accepted. A successful command never uses it: the open
// connections are read only for a status. It is safe for concurrent use.
type LoginRecord struct {
	mu           sync.Mutex
	refused      map[hostAndPort]doctor.RefusedHost
	disconnected map[SentinelClient]time.Time
	connected    *iter.Seq[SentinelClient]
	atLimit      time.Time
}

// hostAndPort is a client's host, and the name of the node's port.
type hostAndPort struct{ host, port string }

func newLoginRecord() *LoginRecord {
	return &LoginRecord{refused: map[hostAndPort]doctor.RefusedHost{}, disconnected: map[SentinelClient]time.Time{}}
}

// HostOf returns a client's address without its port.
func HostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// SetConnected sets the source of the Sentinel clients that are connected, until leave is called.
func (r *LoginRecord) SetConnected(clients iter.Seq[SentinelClient]) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connected = &clients
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.connected == &clients { // After a reload, the next server may have started already.
			r.connected = nil
		}
	}
}

// AddRefusal records a refused login on the named port. from is the client's address.
func (r *LoginRecord) AddRefusal(port, from string) {
	key, now := hostAndPort{HostOf(from), port}, time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	h, known := r.refused[key]
	if !known || !h.IsRecent(now) {
		r.forgetOldRefusals(now)
		// If a new host replaced an older one, a large fleet would leave no host with repeated refusals.
		if len(r.refused) >= maxRecorded {
			return
		}
		h = doctor.RefusedHost{Host: key.host, Port: port}
	}
	r.refused[key] = h.Add(now)
}

// forgetOldRefusals removes the hosts that were not refused recently. The caller must hold mu.
func (r *LoginRecord) forgetOldRefusals(now time.Time) {
	maps.DeleteFunc(r.refused, func(_ hostAndPort, h doctor.RefusedHost) bool { return !h.IsRecent(now) })
}

// AddDisconnect records that a Sentinel client was logged in until now.
func (r *LoginRecord) AddDisconnect(c SentinelClient) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, known := r.disconnected[c]; !known && len(r.disconnected) >= maxRecorded {
		for other := range r.disconnected { // Any entry will do, because the latest login is always kept.
			delete(r.disconnected, other)
			break
		}
	}
	r.disconnected[c] = time.Now()
}

// AddRejectionAtLimit records that the Sentinel port has rejected a connection because of its connection limit.
func (r *LoginRecord) AddRejectionAtLimit() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.atLimit = time.Now()
}

// Facts returns the record. users are the current users, which decide whether credentials are revoked.
func (r *LoginRecord) Facts(users acl.Users) doctor.LoginFacts {
	r.mu.Lock()
	connected := r.connected
	r.mu.Unlock()
	f := doctor.LoginFacts{Now: time.Now()}
	add := func(c SentinelClient, lastSeen time.Time) (valid bool) {
		valid = c.areValid(users)
		f.Accepted = append(f.Accepted, doctor.AcceptedClient{Host: c.Host, LastSeen: lastSeen, Revoked: !valid})
		return valid
	}
	// The open connections come first, so that a client that disconnects meanwhile is not missed.
	if connected != nil {
		for c := range *connected {
			if add(c, f.Now) {
				break
			}
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, lastSeen := range r.disconnected {
		add(c, lastSeen)
	}
	r.forgetOldRefusals(f.Now)
	f.Refused = slices.SortedFunc(maps.Values(r.refused), func(a, b doctor.RefusedHost) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	})
	f.AtLimit = r.atLimit
	return f
}
