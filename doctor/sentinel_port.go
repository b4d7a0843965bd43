package doctor

import (
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// HasSentinelPort reports whether any member has a Sentinel port, with or without TLS.
func HasSentinelPort(st *raftfsm.State) bool {
	for n := range st.Nodes() {
		if n.RESP.Port != 0 {
			return true
		}
	}
	return false
}

// checkSentinelPort reports the masters that clients have no way to find. It reports nothing unless the
// clients of every node are known.
func checkSentinelPort(r *report, f Facts) {
	served := map[string]bool{}
	for _, n := range f.Nodes {
		if !n.ClientsKnown {
			return
		}
		for _, name := range n.MastersWithClients {
			served[name] = true
		}
		for _, p := range n.Config.Proxies {
			served[p.Master] = true
		}
	}
	var names []string
	for _, m := range f.Masters {
		if !served[m.Name] && !m.PausedOrHeld() {
			names = append(names, m.Name)
		}
	}
	if len(names) > 0 {
		r.addForCluster("no_sentinel_port", "no node has a Sentinel port, so Sentinel clients cannot look up %s: %s",
			text.Count(len(names), "master"), text.JoinFirstFew(names, ", ")).Masters = names
	}
}
