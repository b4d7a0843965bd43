package raftfsm

import (
	"strconv"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
)

// PreconditionFor returns the precondition for a command that was derived from this state. If
// revision is not 0, the named master must also be at that revision. The result is nil if the
// command needs no precondition.
func (s *State) PreconditionFor(c *raftlogv1.Command, master string, revision uint64) *raftlogv1.Precondition {
	p := &raftlogv1.Precondition{}
	if value, ok := s.valueReplacedBy(c); ok {
		p.Replaces = &value
	}
	if master != "" && revision != 0 {
		p.Master, p.Revision = master, revision
	}
	if p.Replaces == nil && p.GetRevision() == 0 {
		return nil
	}
	return p
}

// valueReplacedBy returns the current value of the record that a command replaces as a whole, or ""
// if the record does not exist. ok is false for other commands. The value is stored in the log, so
// its encoding must not change.
func (s *State) valueReplacedBy(c *raftlogv1.Command) (value string, ok bool) {
	var p *Pause
	switch op := c.GetOp().(type) {
	case *raftlogv1.Command_SetUser:
		if i, known := findUser(s.users, op.SetUser.GetName()); known {
			return s.users[i].Line, true
		}
	case *raftlogv1.Command_Pause:
		if m, known := s.Master(op.Pause.GetName()); known {
			p = m.Pause
		}
	case *raftlogv1.Command_Maintain:
		a := AddrOf(op.Maintain.GetInstance())
		if m, known := s.Owner(a); known {
			in, _ := m.Instance(a)
			p = in.Maintenance
		}
	default:
		return "", false
	}
	if p == nil {
		return "", true
	}
	return strconv.FormatInt(p.UntilMs, 10) + " " + p.Reason, true
}

// checkPrecondition refuses a command with StaleRevision if the value that it replaces, or the
// revision of the master, differs from its precondition (see [State.PreconditionFor]). A command
// without a precondition is accepted.
func (d *draft) checkPrecondition(c *raftlogv1.Command) applyStatus {
	p := c.GetPrecondition()
	if p == nil {
		return accept()
	}
	if value, _ := d.s.valueReplacedBy(c); p.Replaces != nil && value != p.GetReplaces() {
		return refuse(StaleRevision, "a conflicting change was made at the same time; nothing was changed. Try again")
	}
	if p.GetRevision() == 0 {
		return accept()
	}
	m, status := d.requireMaster(p.GetMaster())
	if m != nil && m.Revision != p.GetRevision() {
		return refuse(StaleRevision, "master %s is at revision %d, not %d: read it again", m.Name, m.Revision,
			p.GetRevision())
	}
	return status
}
