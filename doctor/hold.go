package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// reportHold reports a held master. The finding's commands only make backups. The commands that end
// a hold exclude each other and lose data, so they appear in the advice.
func reportHold(rep *reporter, w MasterView) {
	m := w.Master
	f := rep.addVerbatim(raftfsm.Addr{}, "held", "master %s is held: %s", m.Name, m.Hold.Reason)
	choices := []string{fmt.Sprintf(". To keep %s as the master, run: sentinelctl resume %s",
		m.Address, text.Args(m.Name, "--enforce"))}
	// An adoption does not rewrite the file of the instance, which could restart as a replica.
	run := "run"
	if rep.allowsConfigRewrite() {
		run = "run CONFIG REWRITE on it, then"
	}
	adopt := func(addr string) string { return "sentinelctl resume " + text.Args(m.Name, "--adopt", addr) }
	if unknown, found := w.unknownMaster(); found {
		promote := ""
		if master, _ := m.Instance(m.Address); !w.isMaster(master) {
			promote = " run " + text.PromotionCommands(rep.allowsConfigRewrite()) + " on " + m.Address.String() + ","
		}
		choices = []string{
			fmt.Sprintf(". If applications write to %s, keep it as the master: %s", unknown, adopt(unknown.String())),
			fmt.Sprintf("to keep %s instead, stop %s,%s and then run: sentinelctl resume %s", m.Address, unknown,
				promote, text.Args(m.Name, "--enforce")),
		}
	}
	var b backupPlan
	var replicas []string
	for _, in := range m.Instances {
		o, atStake := w.Seen(in.Addr), w.hasOwnData(in)
		if atStake {
			b.add(rep, w, in)
		}
		switch {
		case in.Addr == m.Address:
		case w.isMaster(in):
			choices = append(choices,
				fmt.Sprintf("to keep %s instead, %s: %s", in.Addr, run, adopt(in.Addr.String())))
		case atStake && !o.Down && o.Info != nil && in.Quarantine == nil:
			replicas = append(replicas, in.Addr.String())
		}
	}
	if len(replicas) > 0 {
		choices = append(choices,
			fmt.Sprintf("to keep %s instead, run %s on it, then: %s",
				replicas[0], text.PromotionCommands(rep.allowsConfigRewrite()), adopt(replicas[0])))
	}
	if len(replicas) > 1 {
		choices = append(choices, "the same steps work for "+text.JoinFirstFew(replicas[1:], ", "))
	}
	f.setAdvice(f.Advice+b.advice()+strings.Join(choices, "; "), append(f.Commands, b.commands...)...)
}

// unknownMaster returns a master that is not an instance of the group, and that a member gets other data from than
// the recorded master serves.
func (w MasterView) unknownMaster() (raftfsm.Addr, bool) {
	m := w.Master
	master := w.Seen(m.Address).Info
	for _, in := range m.Instances {
		o := w.Seen(in.Addr)
		if o.Down || o.Info == nil || !o.Info.MasterLinkUp || !m.IsMember(in.Addr) {
			continue
		}
		viaOtherName := master != nil && master.Role == raftfsm.RoleMaster && master.ReplID == o.Info.ReplID
		if upstream, err := o.Info.MasterAddr(); err == nil && m.InstanceRef(upstream) == nil && !viaOtherName {
			return upstream, true
		}
	}
	return raftfsm.Addr{}, false
}

// isMaster reports whether an instance is a master, according to its last INFO or else the state.
func (w MasterView) isMaster(in raftfsm.Instance) bool {
	if i := w.Seen(in.Addr).Info; i != nil {
		return i.Role == raftfsm.RoleMaster
	}
	return in.Role == raftfsm.RoleMaster
}

// hasOwnData reports whether an instance may have data that a backup of the other instances would
// miss. An empty instance must not be backed up: that could overwrite an older RDB file on its
// disk.
func (w MasterView) hasOwnData(in raftfsm.Instance) bool {
	i := w.Seen(in.Addr).Info
	switch {
	case i == nil:
		return true
	case i.Keys == 0 && !i.Loading:
		return false
	}
	return !i.MasterLinkUp || !slices.ContainsFunc(w.Master.Instances, func(other raftfsm.Instance) bool {
		o := w.Seen(other.Addr)
		return !o.Down && o.Info != nil && o.Info.Role == raftfsm.RoleMaster && o.Info.ReplID == i.ReplID
	})
}
