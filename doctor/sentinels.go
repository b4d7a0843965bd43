package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Sentinel is a Redis Sentinel that monitors an instance. Addr is its address, Master is its name for the master,
// and MasterAddr is the address that it gives to clients. They are zero if the Sentinel has not published them.
type Sentinel struct {
	Description, Master string
	Addr, MasterAddr    raftfsm.Addr
}

// Sentinels returns the distinct Redis Sentinels that monitor any member of the group, and a
// description of them for messages. It returns none if the group is paused, held or unverified,
// because this cluster then does not act on it.
func (g Group) Sentinels() (all []Sentinel, who string) {
	var words []string
	for _, in := range g.Instances {
		for _, one := range in.Sentinels {
			if !g.Master.PausedOrHeld() && !g.Master.Unverified && g.Master.IsMember(in.Addr) &&
				!slices.Contains(all, one) {
				all, words = append(all, one), append(words, one.Description)
			}
		}
	}
	return all, text.JoinFirstFew(words, ", ")
}

// checkSentinels reports Redis Sentinels that also monitor the group, and the nodes whose ports they occupy.
func checkSentinels(rep *reporter, f Facts, g Group) {
	all, who := g.Sentinels()
	if len(all) == 0 {
		return
	}
	m, occupiesPort := g.Master, false
	var misleading Sentinel
	for _, one := range all {
		node := f.nodeAt(one.Addr, m)
		if node == "" {
			continue
		}
		occupiesPort = true
		rep.report.addForNode(node, "node_port_taken", "node %s cannot run, because Redis Sentinel has its port %s",
			node, one.Addr)
		// The nodes' clients query this address, but only for the name that the nodes use.
		if one.Master == m.Name && one.disagrees(m) {
			misleading = one
		}
	}
	what, effect := describeAnswers(m, all, misleading)
	x := rep.add("sentinels_active", "Redis Sentinel is also monitoring this group: %s%s", who, what)
	x.Effect, x.ClientsFailing, x.ClientsMayFail = effect, effect == effectWrongMaster, effect == effectMaybeWrongMaster
	// SENTINEL REMOVE would not free a node's port.
	if commands := sentinelRemoveCommands(g, all); len(commands) > 0 && !occupiesPort {
		x.setAdvice("remove this master from each Redis Sentinel. "+
			"The Sentinels keep monitoring their other masters. "+
			"Run the commands one at a time, because a command prompts for a password if its Sentinel requires one",
			commands...)
	}
}

// describeAnswers returns a clause about the master addresses that the Sentinels give to clients, and the impact.
// misleading is a Sentinel that gives the nodes' clients a wrong address, or zero.
func describeAnswers(m *raftfsm.Master, all []Sentinel, misleading Sentinel) (clause, effect string) {
	if misleading != (Sentinel{}) {
		return fmt.Sprintf("; at the node address %s, it returns %s instead of the master %s", misleading.Addr,
			misleading.MasterAddr, m.Address), effectWrongMaster
	}
	if i := slices.IndexFunc(all, func(s Sentinel) bool { return s.disagrees(m) }); i >= 0 {
		return fmt.Sprintf("; it returns %s instead of the master %s", all[i].MasterAddr, m.Address),
			effectMaybeWrongMaster
	}
	if slices.ContainsFunc(all, func(s Sentinel) bool { return !s.agrees(m) }) {
		return "; it may not return the master " + m.Address.String(), effectMaybeWrongMaster
	}
	return "", effectNoFailover
}

// agrees reports whether the Sentinel is known to give clients the address of the committed master.
func (s Sentinel) agrees(m *raftfsm.Master) bool {
	master, _ := m.Instance(m.Address)
	return s.names(master)
}

// disagrees reports whether the Sentinel is known to give clients another address. An unknown host name may be
// an alias of the master.
func (s Sentinel) disagrees(m *raftfsm.Master) bool {
	mayBeAlias := s.MasterAddr.IsHostname() && s.MasterAddr.Port == m.Address.Port &&
		!slices.ContainsFunc(m.Instances, s.names)
	return !s.MasterAddr.IsZero() && !s.agrees(m) && !mayBeAlias
}

// names reports whether the Sentinel gives clients the instance's host name or IP address, and its port.
func (s Sentinel) names(in raftfsm.Instance) bool {
	a := s.MasterAddr
	return a.Port == in.Addr.Port && (strings.EqualFold(a.Host, in.Addr.Host) || a.Host == in.Host())
}

// nodeAt returns the name of the node whose Sentinel address is a, or "". If a node announces a host name, its IP
// address is known only if an instance of m has the same name.
func (f Facts) nodeAt(a raftfsm.Addr, m *raftfsm.Master) string {
	if f.State == nil || a.Port == 0 {
		return ""
	}
	for n := range f.State.Nodes() {
		isOnHost := func(in raftfsm.Instance) bool { return in.Host() == a.Host && n.SharesHostWith(in) }
		if n.RESP == a || n.RESP.Port == a.Port && slices.ContainsFunc(m.Instances, isOnHost) {
			return n.NodeID
		}
	}
	return ""
}

// sentinelRemoveCommands returns a [sentinelRemoveCommand] for each Sentinel that has published its address.
func sentinelRemoveCommands(g Group, all []Sentinel) (commands []string) {
	// A Sentinel that uses TLS for Redis announces its own TLS port.
	tls := slices.ContainsFunc(g.Instances, func(in Instance) bool { return !in.CertificateExpiry.IsZero() })
	for _, one := range all {
		if one.Master != "" {
			commands = append(commands, sentinelRemoveCommand(one, tls))
		}
	}
	return commands
}

// sentinelRemoveCommand returns the shell command that makes a Sentinel stop monitoring the master.
// The nodes never connect to a Sentinel, so the command itself checks whether a password is
// required. It cannot always pass --askpass: redis-cli 6.2 exits if a server without a password
// rejects AUTH.
func sentinelRemoveCommand(s Sentinel, tls bool) string {
	cli := shellJoin(redisCLI(nil, s.Addr)...)
	if tls {
		cli += " --tls"
	}
	return fmt.Sprintf("%s $(%s PING 2>&1 | grep -q NOAUTH && echo --askpass) SENTINEL REMOVE %s",
		cli, cli, shellJoin(s.Master))
}
