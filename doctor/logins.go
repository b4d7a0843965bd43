package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

const (
	// LoginWindow is how long a refused or accepted login counts as recent. It covers clients that retry once a
	// minute.
	LoginWindow = 3 * time.Minute
	// SentinelPort is the name of the Sentinel port in a [RefusedHost].
	SentinelPort = "Sentinel"

	// minRefusals is the number of refusals that one mistyped password does not reach.
	minRefusals = 4
	// minRetryWait is the shortest silence after which a refused host counts as having stopped.
	minRetryWait = 5 * time.Second
	// minLockout is how long refusals must continue after the last accepted login. Applications that connect for
	// each lookup then keep a scanner on their own host from counting as an outage.
	minLockout = 20 * time.Second
	// limitWindow is how long a rejection at the connection limit counts as current.
	limitWindow = 10 * time.Second
)

// LoginFacts holds one node's record of the logins of its clients.
type LoginFacts struct {
	Now time.Time
	// Refused has the hosts with a refusal within [LoginWindow], sorted by host and port.
	Refused []RefusedHost
	// Accepted has the Sentinel clients that have logged in since the node started. If a client with valid
	// credentials is connected, the others may be missing.
	Accepted []AcceptedClient
	// AtLimit is when the Sentinel port last rejected a connection because of its connection limit.
	AtLimit time.Time
}

// RefusedHost is a client host whose logins were refused on one port.
type RefusedHost struct {
	Host, Port string
	Count      int
	// attempts has the times of the latest refusals, oldest first. They are at least a second apart, because a
	// client library turns one attempt into several refusals.
	attempts [minRefusals]time.Time
}

// Add returns h with one more refusal.
func (h RefusedHost) Add(now time.Time) RefusedHost {
	h.Count++
	if now.Sub(h.lastAttempt()) >= time.Second {
		copy(h.attempts[:], h.attempts[1:])
		h.attempts[minRefusals-1] = now
	}
	return h
}

// IsRecent reports whether the host was refused within [LoginWindow].
func (h RefusedHost) IsRecent(now time.Time) bool { return now.Sub(h.lastAttempt()) < LoginWindow }

func (h RefusedHost) lastAttempt() time.Time { return h.attempts[minRefusals-1] }

// isLockedOut reports whether the host keeps trying the Sentinel port, and has done so long after lastAccepted.
func (h RefusedHost) isLockedOut(now, lastAccepted time.Time) bool {
	first, last := h.attempts[0], h.lastAttempt()
	// The allowed silence depends on the host's own rate, so that a fix shows quickly and slow retries still count.
	keepsTrying := now.Sub(last) <= max(last.Sub(first), minRetryWait)
	return h.Port == SentinelPort && keepsTrying && first.After(lastAccepted) && last.Sub(lastAccepted) >= minLockout
}

// AcceptedClient is a Sentinel client that has logged in.
type AcceptedClient struct {
	Host string
	// LastSeen is when the client was last connected.
	LastSeen time.Time
	// Revoked is set if the node would now refuse the client's credentials. An open connection keeps working, but
	// the client cannot reconnect.
	Revoked bool
}

// Summary returns the node's evidence on whether it accepts the logins of Sentinel clients.
func (f LoginFacts) Summary() Logins {
	var lastAccepted time.Time
	for _, c := range f.Accepted {
		if !c.Revoked && c.LastSeen.After(lastAccepted) {
			lastAccepted = c.LastSeen
		}
	}
	var lockedOut []string
	for _, h := range f.Refused {
		if h.isLockedOut(f.Now, lastAccepted) {
			lockedOut = append(lockedOut, h.Host)
		}
	}
	switch {
	case f.locksOutApplications(lockedOut):
		return LoginsRevoked
	case len(lockedOut) > 1: // These may be scanners, or applications that a deployment has given new addresses.
		return LoginsRefused
	case f.Now.Sub(lastAccepted) < LoginWindow:
		return LoginsAccepted
	case len(lockedOut) > 0:
		return LoginsRefused
	}
	return NoLogins
}

// locksOutApplications reports whether a locked-out host has had Sentinel clients, or several hosts are locked out
// after the earlier clients' credentials were revoked. No other host may be known to have valid credentials. Many
// libraries disconnect after a lookup, so a host that has been silent for days still counts.
func (f LoginFacts) locksOutApplications(lockedOut []string) bool {
	known := false
	for _, c := range f.Accepted {
		isLockedOut := slices.Contains(lockedOut, c.Host)
		if !isLockedOut && !c.Revoked {
			return false
		}
		known = known || isLockedOut
	}
	return known || len(lockedOut) > 1 && len(f.Accepted) > 0
}

// Refusal returns the reason why new Sentinel clients cannot connect to the node, or "" if they can.
func (f LoginFacts) Refusal() string {
	if f.Now.Sub(f.AtLimit) < limitWindow {
		return "the Sentinel port rejects new connections at its connection limit, which depends on LimitNOFILE"
	}
	return ""
}

// CheckLogins returns a finding with the hosts whose logins a node has refused repeatedly, if there are any.
func CheckLogins(node string, f LoginFacts) []Finding {
	var hosts []string
	for _, h := range f.Refused {
		if h.Count >= minRefusals {
			hosts = append(hosts, fmt.Sprintf("%s (%s port)", h.Host, h.Port))
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	var r report
	r.addForNode(node, "logins_refused", "node %s refuses the logins or lookups of %s", node,
		text.JoinFirstFew(hosts, ", "))
	return r.findings
}
