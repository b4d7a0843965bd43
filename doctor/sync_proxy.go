package doctor

import (
	"fmt"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// proxyBlockedTooLong is how long a proxy may hold all replies without a finding. The removal of an
// unresponsive member takes less.
const proxyBlockedTooLong = 3 * time.Second

// barrierChannel is the channel to which barriers publish on Redis 7.2 and later.
const barrierChannel = "__sentineld__:barrier"

// BlockedProxy describes a node's proxy that cannot release the replies of a master.
type BlockedProxy struct {
	Master, Reason string
	Since          time.Time
	// Seen is this node's observation of the master. It is zero on an observer.
	Seen detector.Observation
}

// CheckBlockedProxies returns at most one finding, about the proxies of a node that have been
// blocked for too long. It omits the masters whose own findings explain that.
func CheckBlockedProxies(st *raftfsm.State, node string, blocked []BlockedProxy, now time.Time) []Finding {
	var masters, each, grants []string
	configRewrite := true
	for _, p := range blocked {
		m, known := st.Master(p.Master)
		if known && now.Sub(p.Since) >= proxyBlockedTooLong && !explainsHeldReplies(m) && !isRunningScript(p.Seen) {
			masters = append(masters, p.Master)
			each = append(each, fmt.Sprintf("master %s (%s)", p.Master, p.Reason))
			grants = append(grants, barrierGrantCommands(m, p.Reason)...)
			configRewrite = configRewrite && m.Options.ConfigRewrite
		}
	}
	if len(each) == 0 {
		return nil
	}
	rep := &reporter{report: &report{}, subject: Subject{Node: node}}
	f := rep.add("sync_proxy_blocked", "its proxy cannot release the replies of %s", text.JoinFirstFew(each, ", "))
	f.Masters = masters
	if len(grants) > 0 {
		f.setAdvice("grant the ACL permissions for synchronous mode to sentineld's user on the master, and persist "+
			"them "+text.HowToPersistACL(configRewrite)+
			". Do the same on the replicas, which need them after a failover",
			grants...)
		f.Brief = "grant the ACL permissions for synchronous mode to sentineld's user on the master"
	}
	return rep.report.findings
}

// barrierGrantCommands returns the command that grants the ACL permissions for barriers on the master,
// if reason includes a NOPERM reply of Redis. The rules for SPUBLISH are added only if Redis has denied
// that command or its channel, because Redis 6 and a user with all channels would reject them.
func barrierGrantCommands(m *raftfsm.Master, reason string) []string {
	_, reply, denied := strings.Cut(reason, "NOPERM")
	if !denied {
		return nil
	}
	rep := (&reporter{master: m}).withACLRules("client setname", "info", "role", "wait")
	switch {
	case strings.Contains(reply, "spublish"):
		rep.value = append(rep.value, "+spublish")
	case strings.Contains(reply, "channel"):
		rep.value = append(rep.value, "&"+barrierChannel)
	}
	return rep.expandCommands(m.Address, "{redis-cli} ACL SETUSER {value}")
}

// explainsHeldReplies reports whether the state of a master keeps every proxy from releasing
// replies.
func explainsHeldReplies(m *raftfsm.Master) bool {
	if m.Sync == nil {
		return false
	}
	recorded, _ := m.Instance(m.Address)
	strictWithoutMember := m.Options.SyncReplication == raftfsm.SyncStrict && len(m.Sync.Members()) == 0
	return m.IsODown() || isSwitchPending(m) || strictWithoutMember || isOtherProcess(m.Sync, recorded.RunID)
}
