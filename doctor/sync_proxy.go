package doctor

import (
	"fmt"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// proxyBlockedTooLong is how long a proxy may hold all replies without a finding. The removal of an
// unresponsive member takes less.
const proxyBlockedTooLong = 3 * time.Second

// BlockedProxy describes a node's proxy that cannot release the replies of a master.
type BlockedProxy struct {
	Master, Reason string
	Since          time.Time
}

// CheckBlockedProxies returns at most one finding, about the proxies of a node that have been
// blocked for too long. It omits the masters whose own findings explain that.
func CheckBlockedProxies(st *raftfsm.State, node string, blocked []BlockedProxy, now time.Time) []Finding {
	var each []string
	for _, p := range blocked {
		m, known := st.Master(p.Master)
		if known && now.Sub(p.Since) >= proxyBlockedTooLong && !explainsHeldReplies(m) {
			each = append(each, fmt.Sprintf("master %s (%s)", p.Master, p.Reason))
		}
	}
	if len(each) == 0 {
		return nil
	}
	rep := &reporter{report: &report{}, subject: Subject{Node: node}}
	rep.add("sync_proxy_blocked", "its proxy cannot release the replies of %s", text.JoinFirstFew(each, ", "))
	return rep.report.findings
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
