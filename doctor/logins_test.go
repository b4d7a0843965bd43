package doctor

import (
	"strings"
	"testing"
	"time"
)

// refused returns a host that was refused on the Sentinel port at an interval, between two ages.
func refused(host string, from, until, every time.Duration) RefusedHost {
	h := RefusedHost{Host: host, Port: SentinelPort}
	for age := from; age >= until; age -= every {
		h = h.Add(now.Add(-age))
	}
	return h
}

func TestSummaryOfLogins(t *testing.T) {
	const s, day = time.Second, 24 * time.Hour
	retrying := func(host string) RefusedHost { return refused(host, time.Minute, 0, s) }
	seen := func(host string, age time.Duration) AcceptedClient {
		return AcceptedClient{Host: host, LastSeen: now.Add(-age)}
	}
	revoked := func(host string) AcceptedClient { return AcceptedClient{Host: host, LastSeen: now, Revoked: true} }
	onGRPC := retrying("app")
	onGRPC.Port = "gRPC"
	type refusals = []RefusedHost
	type clients = []AcceptedClient
	for name, c := range map[string]struct {
		refused  refusals
		accepted clients
		want     Logins
	}{
		"no clients":        {nil, nil, NoLogins},
		"only refusals":     {refusals{retrying("a"), retrying("b")}, nil, LoginsRefused},
		"one mistake":       {refusals{refused("app", s, 0, s/10)}, clients{seen("app", day)}, NoLogins},
		"another port":      {refusals{onGRPC}, clients{seen("app", day)}, NoLogins},
		"password changed":  {refusals{refused("app", 3*s, 0, s)}, clients{revoked("app")}, LoginsRevoked},
		"slow retries":      {refusals{refused("app", 220*s, 40*s, 60*s)}, clients{revoked("app")}, LoginsRevoked},
		"wrong deployment":  {refusals{retrying("app")}, clients{seen("app", 30*s)}, LoginsRevoked},
		"at new addresses":  {refusals{retrying("a"), retrying("b")}, clients{seen("app", 30*s)}, LoginsRefused},
		"moved and revoked": {refusals{retrying("a"), retrying("b")}, clients{revoked("app")}, LoginsRevoked},
		"connected client":  {refusals{retrying("app"), retrying("b")}, clients{seen("app", 0)}, LoginsAccepted},
		"between lookups":   {refusals{retrying("app")}, clients{seen("app", 15*s)}, LoginsAccepted},
		"scanner":           {refusals{retrying("scanner")}, clients{seen("app", time.Minute)}, LoginsAccepted},
		"scanner, idle app": {refusals{retrying("scanner")}, clients{seen("app", day)}, LoginsRefused},
		"forgotten client":  {refusals{retrying("old")}, clients{revoked("old"), seen("app", day)}, LoginsRefused},
		"refusals ended":    {refusals{refused("app", time.Minute, 6*s, s)}, clients{revoked("app")}, NoLogins},
		"after the fix":     {refusals{refused("app", 220*s, 40*s, 60*s)}, clients{seen("app", 30*s)}, LoginsAccepted},
	} {
		if got := (LoginFacts{Now: now, Refused: c.refused, Accepted: c.accepted}).Summary(); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestWarningNamesHostsWithRepeatedRefusals(t *testing.T) {
	f := LoginFacts{Now: now, Refused: []RefusedHost{refused("10.0.0.7", time.Second, 0, time.Second)}}
	if found := CheckLogins("a", f); found != nil {
		t.Errorf("one mistyped password: got %v, want no finding", found)
	}
	f.Refused = append(f.Refused, refused("10.0.0.8", time.Minute, 0, time.Second))
	found := CheckLogins("a", f)
	if len(found) != 1 || !strings.HasSuffix(found[0].Text, " of 10.0.0.8 (Sentinel port)") ||
		found[0].Severity != Warning || found[0].service() != NotJudged {
		t.Errorf("got %+v, want a warning about 10.0.0.8 that changes no verdict", found)
	}
}
