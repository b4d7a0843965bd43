package api

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/text"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// visitMaster looks at the instance that is to be watched as a master.
func (s *Server) visitMaster(ctx context.Context, st *raftfsm.State, v *visit, name string, a raftfsm.Addr, o raftfsm.Options) error {
	if a.IsLoopback() {
		warnLoopback(st, v, a)
	}
	if s.inspector == nil {
		return nil
	}
	ctx, cancel := visitBound(ctx)
	defer cancel()
	aside, stop := context.WithCancel(ctx)
	defer stop()
	otherwise := make(chan bool, 1)
	go func() { otherwise <- o.TLS != "" && s.answersOtherwise(aside, a, o) }()
	seen, err := s.inspector.Inspect(ctx, a, o)
	if err == nil {
		stop()
	}
	switch other := <-otherwise; {
	case err != nil && other:
		return v.object(invalid("with tls %q, %s does not respond, but it responds with the opposite setting: %v", o.TLS, a, err))
	case err != nil:
		v.warn("%s does not respond yet: %v", a, err)
		v.unverified = true
		return nil
	case seen.Handshake != "" && o.AuthPass.IsZero():
		v.warn("%s fails the TLS handshake: %s", a, seen.Handshake)
		return nil
	case seen.AuthRejected != "" && o.AuthPass.IsZero():
		v.warn("%s requires a password (%s); set it with: sentinelctl set %s auth-pass=-", a, seen.AuthRejected, text.Args(name))
		return nil
	case seen.AuthRejected != "":
		return v.object(rejected([]string{fmt.Sprintf("%s (%s)", a, seen.AuthRejected)}))
	case seen.Sentinel:
		return fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
			"%s is a Sentinel, not a Redis server; nothing was changed. Use the address of the master that it monitors", a)
	case seen.Info == nil:
		return nil
	}
	if err := v.refusals([]raftfsm.Instance{{Addr: a}}, []finding{{seen: seen}}); err != nil {
		return err
	}
	v.unknown(a, seen)
	v.sentinels = seen.Sentinels
	if err := knownElsewhere(st, name, a, seen.Info.RunID); err != nil {
		return err
	}
	if seen.Info.Role == raftfsm.RoleReplica {
		next, err := raftfsm.NewAddr(seen.Info.MasterHost, seen.Info.MasterPort)
		if err == nil && st.FeatureLevel() >= unverifiedLevel {
			if _, err = s.inspector.Inspect(ctx, next, o); err != nil {
				v.warn("%s is a replica of %s, which does not respond. That instance is used as the master once it responds; otherwise %s becomes the master. Error: %v", a, next, a, err)
				v.unverified = true
				return nil
			}
		}
		return v.object(notMaster(a, seen.Info))
	}
	return loopbackMaster(v, a, seen.Info)
}

// knownElsewhere refuses an instance that belongs to another master under another spelling of its address, because it would get orders
// for both. Its run id shows that it is the same process.
func knownElsewhere(st *raftfsm.State, name string, a raftfsm.Addr, run string) error {
	m, known := st.ProcessOwner(run, name)
	if !known {
		return nil
	}
	at := slices.IndexFunc(m.Instances, func(in raftfsm.Instance) bool { return in.RunID == run })
	return fail(codes.AlreadyExists, sentinelv1.ErrorReason_ERROR_REASON_ADDRESS_TAKEN,
		"%s is the same Redis process as %s (run ID %s), which belongs to master %s and cannot also belong to master %s; nothing was changed",
		a, m.Instances[at].Addr, text.Shorten(run, maxEcho), m.Name, name)
}

// warnLoopback warns that nodes on other machines would each watch an instance of their own.
func warnLoopback(st *raftfsm.State, v *visit, a raftfsm.Addr) {
	for n := range st.Nodes() {
		if !n.Raft.IsZero() && !n.Raft.IsLoopback() {
			v.warn("%s is a loopback address, so node %s at %s would monitor a different instance", a, n.NodeID, n.Raft.Host)
			return
		}
	}
}

func notMaster(a raftfsm.Addr, in *detector.Info) *Error {
	e := fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_NOT_A_MASTER,
		"%s is a replica of %s:%d; monitor that master instead", a, in.MasterHost, in.MasterPort)
	if m, err := raftfsm.NewAddr(in.MasterHost, in.MasterPort); err == nil {
		e.Text = fmt.Sprintf("%s is a replica of %s; monitor that master instead", a, m)
		e.Meta = map[string]string{"master": m.String()}
	}
	return e
}

// loopbackMaster objects to a master whose remote replicas could never follow its loopback address.
func loopbackMaster(v *visit, a raftfsm.Addr, in *detector.Info) error {
	if !a.IsLoopback() {
		return nil
	}
	var remote []string
	for _, r := range in.Replicas {
		if !r.Addr.IsLoopback() {
			remote = append(remote, r.Addr.String())
		}
	}
	if len(remote) == 0 {
		return nil
	}
	return v.object(fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_LOOPBACK_MASTER,
		"%s is a loopback address, which its remote replicas (%s) could not replicate from; use the master's network address",
		a, text.Few(remote, ", ")))
}

// visitLogin tries a new user or password on every instance of the group before it is committed. It may be the first login that
// works, with which the Sentinels that watch the group can be found for the first time.
func (s *Server) visitLogin(ctx context.Context, v *visit, m *raftfsm.Master, o raftfsm.Options, set *raftlogv1.Set) error {
	if s.inspector == nil || !sets(set.GetOptions(), "auth-user", "auth-pass", "tls") {
		return nil
	}
	bound, cancel := visitBound(ctx)
	defer cancel()
	// With and without TLS at once: a Redis without TLS never answers a handshake, which would take all of the time.
	var before []finding
	var both sync.WaitGroup
	if o.TLS != m.Options.TLS {
		both.Go(func() { before = s.visitAll(bound, m.Instances, m.Options) })
	}
	found := s.visitAll(bound, m.Instances, o)
	both.Wait()
	var no, mute []string
	var rejecting []raftfsm.Instance
	var met meeting
	for i, f := range found {
		a := m.Instances[i].Addr
		switch {
		case f.err != nil && before != nil && before[i].err == nil:
			mute = append(mute, fmt.Sprintf("%s (%v)", a, f.err))
		case f.err != nil:
			v.warn("%s does not respond, so the credentials could not be tested on it: %v", a, f.err)
		case f.seen.AuthRejected != "":
			no, rejecting = append(no, fmt.Sprintf("%s (%s)", a, f.seen.AuthRejected)), append(rejecting, m.Instances[i])
		default:
			met.add(a, f.seen.Sentinels)
		}
	}
	if len(no) > 0 && o.TLS == m.Options.TLS && s.fallsBack(bound, m, set, rejecting) {
		v.warn("the new credentials are not accepted yet by %s; until they are, the nodes keep using the last credentials that worked there", text.Few(no, ", "))
	} else if len(no) > 0 {
		v.objections = append(v.objections, overridable(v.force, ForceHint, rejected(no)))
	}
	if len(mute) > 0 {
		v.objections = append(v.objections, overridable(v.force, ForceHint, invalid(
			"these instances respond with the current setting, but not with tls %q: %s", o.TLS, text.Few(mute, ", "))))
	}
	if len(met.sentinels) > 0 && !m.Resting() {
		// force does not override this, because it is meant for the password. Pausing the master first is always possible.
		active := Introduce(ctx, s.inspector, met.at, o, met.sentinels)
		v.objections = append(v.objections, objection{Error: stillActive(m.Name, active,
			"pause the master first, or both they and sentineld could start a failover: sentinelctl pause "+text.Args(m.Name))})
	}
	return v.refusal()
}

// sets reports whether the values name any of the options.
func sets(values []*raftlogv1.OptionValue, options ...string) bool {
	return slices.ContainsFunc(values, func(v *raftlogv1.OptionValue) bool { return slices.Contains(options, v.GetName()) })
}

// visitNames refuses new names of PING and INFO that do not work on instances where the present ones do: they would be held down.
func (s *Server) visitNames(ctx context.Context, v *visit, m *raftfsm.Master, o raftfsm.Options) error {
	now, next := m.Options.RenameCommand, o.RenameCommand
	if s.inspector == nil || now["ping"] == next["ping"] && now["info"] == next["info"] {
		return nil
	}
	ctx, cancel := visitBound(ctx)
	defer cancel()
	well := func(f finding) bool {
		return f.err == nil && f.seen.AuthRejected == "" && !slices.Contains(f.seen.Lacks, "ping")
	}
	before, after := s.visitAll(ctx, m.Instances, m.Options), s.visitAll(ctx, m.Instances, o)
	var mute []string
	for i, in := range m.Instances {
		if well(before[i]) && !well(after[i]) {
			mute = append(mute, in.Addr.String())
		}
	}
	if len(mute) == 0 {
		return nil
	}
	return v.object(invalid("rename-command: the new name for PING or INFO does not work on %s, which would then be considered down", text.Few(mute, ", ")))
}

// visitOptions refuses an option that needs what the user may not do, and a user who may not do what the options need.
func (s *Server) visitOptions(ctx context.Context, v *visit, m *raftfsm.Master, o raftfsm.Options, values []*raftlogv1.OptionValue) error {
	if s.inspector == nil || !o.KeepLostWrites && !o.Fence || !sets(values, "fence", "keep-lost-writes", "auth-user", "auth-pass", "rename-command") {
		return nil
	}
	ctx, cancel := visitBound(ctx)
	defer cancel()
	return v.refusals(m.Instances, s.visitAll(ctx, m.Instances, o))
}

// refusals objects to the first option that instances do not let do what it is for.
func (v *visit) refusals(instances []raftfsm.Instance, found []finding) error {
	var first Refusal
	var who []string
	for i, f := range found {
		for _, r := range f.seen.Refusals {
			if first.Option == "" {
				first = r
			}
			if r.Option == first.Option && r.Right == first.Right {
				who = append(who, fmt.Sprintf("%s (%s)", instances[i].Addr, r.Text))
			}
		}
	}
	if len(who) == 0 {
		return nil
	}
	return v.object(fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_COMMANDS_MISSING,
		"the option %s needs an ACL permission that sentineld does not have on %s; grant %s to its user there", first.Option, text.Few(who, ", "), first.Right))
}

// loginLevel is the feature level from which nodes fall back to a former user, too.
const loginLevel = 5

// fallsBack reports whether the instances that reject a new login accept one that nodes fall back to: the present one, or the one before.
// A login is rejected for a while where user and password are changed one after the other, or here before they are changed on Redis.
func (s *Server) fallsBack(ctx context.Context, m *raftfsm.Master, set *raftlogv1.Set, rejecting []raftfsm.Instance) bool {
	if s.node.State().FeatureLevel() < loginLevel {
		return false
	}
	accepted := func(o raftfsm.Options) bool {
		return !slices.ContainsFunc(s.visitAll(ctx, rejecting, o), func(f finding) bool { return f.err != nil || f.seen.AuthRejected != "" })
	}
	if accepted(m.Options) {
		return true
	}
	former := m.Options
	former.AuthUser, former.AuthPass = former.FormerAuthUser, former.FormerAuthPass
	set.KeepFormerLogin = former.AuthUser != "" && accepted(former)
	return set.GetKeepFormerLogin()
}

// answersOtherwise reports whether an instance answers with TLS where the options say that it has none, or without it where they say
// that it has. It sends no login, which could be read on the way.
func (s *Server) answersOtherwise(ctx context.Context, a raftfsm.Addr, o raftfsm.Options) bool {
	o.AuthUser, o.AuthPass = "", raftfsm.Secret{}
	if o.TLS == "yes" {
		o.TLS = "no"
	} else {
		o.TLS = "yes"
	}
	_, err := s.inspector.Inspect(ctx, a, o)
	return err == nil
}

func rejected(who []string) *Error {
	return fail(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_AUTH_REJECTED,
		"authentication failed on %s", text.Few(who, ", "))
}

// quorumWarning warns of a quorum that is larger than the number of voters.
func quorumWarning(st *raftfsm.State, name string) []string {
	m, ok := st.Master(name)
	if !ok || m.Options.Quorum <= st.Voters() {
		return nil
	}
	return []string{fmt.Sprintf("the quorum of %s is %d, but the cluster has only %s, so the quorum can never be reached",
		name, m.Options.Quorum, text.Count(st.Voters(), "voter"))}
}
