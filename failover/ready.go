package failover

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/candidates"
	"github.com/raftsentinel/raftsentinel/failover/fence"
	"github.com/raftsentinel/raftsentinel/failover/lineage"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/failover/steps"
	"github.com/raftsentinel/raftsentinel/internal/text"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// writeRejectionWarnings returns a warning if the master rejects all writes, or may do so, because
// of min-replicas-to-write.
func writeRejectionWarnings(v observed.View) []Blocker {
	m := v.Master
	master, _ := v.Info(m.Address)
	if master == nil || master.Role != raftfsm.RoleMaster || !master.LimitsWrites {
		return nil
	}
	remedy := fmt.Sprintf("To accept writes anyway, run CONFIG SET min-replicas-to-write 0 on %s, "+
		"and restore the setting when the replicas have recovered", m.Address)
	if m.Options.Fence && m.OwnMinimum(m.Address) > 0 {
		remedy += ". Turn the fence option off first, because it restores your own minimum"
	}
	switch good := master.GoodReplicas; {
	case fence.RejectsWrites(m, master):
		return []Blocker{
			{
				BlockWritesRefused,
				fmt.Sprintf(
					"%s rejects all writes (NOREPLICAS): it has %s in sync, fewer than min-replicas-to-write requires. %s",
					m.Address,
					text.Count(good, "replica"),
					remedy,
				),
			},
		}
	case fence.MayRejectWrites(m, master):
		return []Blocker{
			{
				BlockWritesLimited,
				fmt.Sprintf(
					"%s has only %s in sync. If its min-replicas-to-write is higher, it rejects all writes (NOREPLICAS). %s",
					m.Address,
					text.Count(good, "replica"),
					remedy,
				),
			},
		}
	}
	return nil
}

// suspendedMinimumWarnings returns a warning while [fence.MinimumSuspended] is true.
func suspendedMinimumWarnings(v observed.View) []Blocker {
	if !fence.MinimumSuspended(v) {
		return nil
	}
	m := v.Master
	return []Blocker{{BlockMinimumSuspended, fmt.Sprintf(
		"%s accepts writes without any replica: after its promotion, the fence option suspends "+
			"min-replicas-to-write %d until a replica is in sync", m.Address, m.OwnMinimum(m.Address))}}
}

// Readiness describes whether a failover of a group would succeed if its master failed now. Every
// health report about a group is based on it.
type Readiness struct {
	// Blockers would prevent the failover. If there are none, it would succeed.
	Blockers []Blocker
	// Warnings are problems that would not prevent the failover, such as a broken replica when
	// another one could take over.
	Warnings []Blocker
	// Quorum describes the voters that could agree on the failover.
	Quorum QuorumCheck
	// LossTolerable is set if replication is broken for all replicas, but the best one is not
	// missing significant writes yet. That needs a repair, but a failover would still succeed.
	LossTolerable bool
	// ManualChoice is the best replica that an operator could promote, if cross-zone-failover manual
	// leaves no candidate. Otherwise it is zero.
	ManualChoice raftfsm.Addr
	// FailbackRejection explains why no replica in the home zone could take over in a failback. It is ""
	// if one could, or if the master does not wait for a failback.
	FailbackRejection string
	// SlowMembers lists the members of the in-sync set that stall repeatedly.
	SlowMembers []SlowMember
	// FailedCounts lists the failed counts of the live keys of quarantined instances.
	FailedCounts []observed.Count
	// MasterInDoubt is the result of [observed.View.MasterInDoubt].
	MasterInDoubt bool
	// PromotionFailed is set if an attempt to promote the candidate of the open failover has failed.
	PromotionFailed bool
	// NeedsManualAppointment is set if the master of an unverified group has not been found, and only an
	// operator may promote the monitored instance.
	NeedsManualAppointment bool
	// lossy is set if the best replica is missing writes but would be promoted immediately anyway.
	lossy bool
	// next is the step that the rules would choose.
	next steps.Step
}

// Faults returns the blockers that indicate a real problem. It omits a group without replicas,
// which may be intended, and broken replication while LossTolerable is set.
func (r Readiness) Faults() []Blocker {
	return slices.DeleteFunc(slices.Clone(r.Blockers), func(b Blocker) bool {
		return b.Code == BlockNoReplica || b.Code == BlockReplication && r.LossTolerable
	})
}

// NodesOnly returns the readiness as Redis Sentinel judges it, regardless of the group's state. Every
// reachable voter is usable, even if it gets no responses from the master.
func (r Readiness) NodesOnly() Readiness {
	q := r.Quorum
	return Readiness{Quorum: CheckQuorum(q.Reachable, q.Reachable, q.Voters, q.Quorum)}
}

// CheckQuorum returns the answer to SENTINEL CKQUORUM in Redis Sentinel's form, without the leading
// OK or NOQUORUM. Unlike in Sentinel, ok is also false if the quorum is met but [Readiness.Faults]
// has another reason, which text then includes.
func (r Readiness) CheckQuorum() (ok bool, text string) {
	var why []string
	summary := "A failover would lose writes now"
	for _, b := range r.Faults() {
		if b.Code != BlockReplication || !r.lossy {
			summary = "No failover could succeed now"
		}
		// Sentinel's own text covers these
		if b.Code != BlockVotersUnheard && b.Code != BlockQuorumImpossible && b.Code != BlockNoLeader {
			why = append(why, b.Detail)
		}
	}
	text = r.Quorum.Text()
	if len(why) == 0 {
		return r.Quorum.OK(), text
	}
	if r.Quorum.OK() { // omit "can be reached", or the reader would stop there
		text = fmt.Sprintf("%d usable Sentinels", r.Quorum.Usable)
	}
	return false, text + ". " + summary + ": " + strings.Join(why, "; ")
}

// Ready predicts, from the state and the latest observations, whether a failover would succeed if
// the master failed now. [Next] stops at the first obstacle, but Ready lists all of them. For an
// unverified group, it does not check the replicas.
func Ready(v observed.View) Readiness {
	r := Readiness{Blockers: groupBlockers(v), Quorum: quorumCheckOf(v, v.Master.Options.Quorum)}
	r.FailedCounts = failedCounts(v)
	if f := v.Master.Failover; f != nil && !f.Switched {
		r.PromotionFailed = v.Memory.Attempts.Failed[f.To] > 0
	}
	if v.Master.Unverified {
		r.NeedsManualAppointment = needsManualAppointment(v)
		return r
	}
	r.next, r.FailbackRejection, r.MasterInDoubt = predict(v), failbackRejection(v), v.MasterInDoubt()
	without, broken := replicaBlockers(v)
	if b, remote := crossZoneBlocker(v); len(without) > 0 && !remote.IsZero() {
		without[0], r.ManualChoice = b, remote
	}
	var slow []Blocker
	r.SlowMembers, slow = slowMembers(v)
	r.Blockers, r.Warnings = append(r.Blockers, without...),
		slices.Concat(broken, credentialWarnings(v), duplicateAddressWarnings(v), moduleWarnings(v),
			writeRejectionWarnings(v), suspendedMinimumWarnings(v), slow)
	outdated := outdatedBlockers(v, r.next)
	switch why := dataWaitReason(r.next); {
	case replacesMaster(r.next): // a hold that does not prevent the failover is only a warning
		if i := slices.IndexFunc(r.Blockers, func(b Blocker) bool { return b.Code == BlockHeld }); i >= 0 {
			r.Warnings, r.Blockers = append(r.Warnings, r.Blockers[i]), slices.Delete(r.Blockers, i, i+1)
		}
	case why != "" && v.Master.IsODown():
		r.Blockers = append(r.Blockers, Blocker{BlockWaiting, why})
	case len(outdated) > 0:
		r.Blockers = append(r.Blockers, outdated...)
	case len(r.Blockers) == 0 && !v.Master.IsODown():
		r.Blockers = predictedBlockers(v, r.next)
	}
	if slices.ContainsFunc(without, func(b Blocker) bool { return b.Code == BlockReplication }) {
		if best := candidates.Select(v, raftfsm.Addr{}).Best; !best.IsZero() {
			missingWrites, known := candidates.MissingWrites(v, best)
			r.LossTolerable = known && len(outdated) == 0 &&
				missingWrites <= candidates.MaxImmediateLoss(v.Master.Options)
			r.lossy = known && dataWaitReason(r.next) == ""
		}
	}
	return r
}

// groupBlockers returns the blockers of an automatic failover that do not concern the replicas,
// such as a pause, a hold, too few voters or failover-cooldown.
func groupBlockers(v observed.View) []Blocker {
	m := v.Master
	out := append(commonBlockers(v), unverifiedBlocker(v)...)
	if m.Pause != nil {
		out = append(out, Blocker{BlockPaused, strings.TrimSuffix("the master is paused: "+m.Pause.Reason, ": ")})
	}
	if v.MasterIsReplica() && !m.Unverified {
		i, _ := v.Info(m.Address)
		detail := fmt.Sprintf("master %s reports that it is a replica of %s:%d, so it does not accept writes",
			m.Address, i.MasterHost, i.MasterPort)
		if why := candidates.ReappointObstacle(v, i); why != "" {
			detail += "; it is not promoted automatically because " + why
			if outside, is := lineage.OutsideMaster(v, m.Address, i); is {
				// The cluster may have lost the record of a failover to that instance.
				remedy := "remove " + m.Name + " and monitor it at that address"
				if m.Hold != nil {
					remedy = "adopt that master"
				}
				detail += fmt.Sprintf("; if applications write to %s, a promotion causes a split-brain, so %s instead",
					outside, remedy)
			}
			detail += fmt.Sprintf("; to promote it anyway, run %s on %s",
				text.PromotionCommands(m.Options.ConfigRewrite), m.Address)
		}
		out = append(out, Blocker{BlockMasterRole, detail})
	}
	out = append(out, quorumBlockers(v, m.Options.Quorum)...)
	if wait := cooldownLeft(v); wait > 0 {
		out = append(out, Blocker{
			BlockCooldown,
			fmt.Sprintf(
				"failover-cooldown applies after repeated failovers; the next automatic failover can start in %d ms",
				wait.Milliseconds(),
			),
		})
	}
	if wait := v.Memory.Attempts.RetryAt.Sub(v.Now); wait > 0 {
		out = append(out, Blocker{
			BlockBackoff, fmt.Sprintf("backing off after aborted failovers (%d so far); the next attempt is in %d ms",
				v.Memory.Attempts.Aborted, wait.Milliseconds()),
		})
	}
	if v.Reachable != nil && m.IsODown() && confirmedVotes(v) < m.Options.Quorum {
		out = append(
			out,
			Blocker{
				BlockVotesUnconfirmed,
				fmt.Sprintf(
					"%d of %d down votes have been confirmed since the leader was elected, but the quorum is %d",
					confirmedVotes(v),
					v.State.DownVotes(m, m.Address),
					m.Options.Quorum,
				),
			},
		)
	}
	if v.BrakeReason != "" {
		out = append(out, Blocker{BlockBrake, v.BrakeReason})
	}
	return out
}

// quorumBlockers returns what prevents the voters from agreeing on a decision that needs the given
// quorum. A majority is always required, even if the quorum is 0.
func quorumBlockers(v observed.View, quorum int) []Blocker {
	var out []Blocker
	q := quorumCheckOf(v, quorum)
	if q.Quorum > q.Voters {
		out = append(out, Blocker{
			BlockQuorumImpossible,
			fmt.Sprintf("quorum %d can never be reached by %s", q.Quorum, text.Count(q.Voters, "voter")),
		})
	}
	switch {
	case v.Reachable == nil && v.Leader == "":
		out = append(out, Blocker{BlockNoLeader, "this node cannot reach a leader, and a failover needs one"})
	case q.Quorum > q.Voters, q.OK():
	case q.Reachable < q.Quorum || !q.MajorityOK:
		out = append(out,
			Blocker{BlockVotersUnheard, fmt.Sprintf("%d of %d voters are known to be reachable, but %d are needed",
				q.Reachable, q.Voters, max(q.Quorum, q.Voters/2+1))})
	default:
		out = append(
			out,
			Blocker{
				BlockNotProbed,
				fmt.Sprintf(
					"%d of %d voters get responses from master %s, but the quorum is %d; nodes that get no response: %s",
					q.Usable,
					q.Voters,
					v.Master.Address,
					q.Quorum,
					strings.Join(votersNotProbing(v), ", "),
				),
			},
		)
	}
	return out
}

// quorumCheckOf returns the [QuorumCheck] for a decision that needs the given quorum.
func quorumCheckOf(v observed.View, quorum int) QuorumCheck {
	heard := ReachableVoters(v.State, v.Self, v.Leader, v.Reachable)
	return CheckQuorum(heard, heard-len(votersNotProbing(v)), v.State.Voters(), quorum)
}

// votersNotProbing returns the names of the reachable voters that would not notice a failure of the
// master, because they already get no replies from it. It returns nil on a follower, and if the
// master is already objectively down.
func votersNotProbing(v observed.View) []string {
	m := v.Master
	if m.IsODown() {
		return nil
	}
	var out []string
	for _, id := range v.Reachable {
		if !v.State.IsVoter(id) {
			continue
		}
		getsNoReplies := slices.Contains(v.NotProbing, id)
		for _, vote := range m.Votes {
			getsNoReplies = getsNoReplies ||
				vote.Node == id && vote.Instance == m.Address && raftfsm.CountsAsDown(vote.Cause)
		}
		if getsNoReplies {
			out = append(out, v.State.NodeName(id))
		}
	}
	return out
}

// unknownReplicaBlocker returns a blocker if the master may have a replica that the state does not
// record: the master has not been read yet, or it lists a replica that is not monitored yet. Call
// it only if the state records no replica.
func unknownReplicaBlocker(v observed.View) (Blocker, bool) {
	m := v.Master
	o, _ := v.Observe(m.Address)
	if o.Info == nil {
		return Blocker{
			BlockMasterUnseen,
			fmt.Sprintf("this node has not received INFO from master %s yet, so its replicas are unknown", m.Address),
		}, true
	}
	for _, line := range o.Info.Replicas {
		if line.RDBChannel {
			return Blocker{
				BlockSyncing, fmt.Sprintf("a new replica of master %s is waiting for its first full resync", m.Address),
			}, true
		}
		if !slices.ContainsFunc(m.Conflicts, func(c raftfsm.Conflict) bool { return c.Addr == line.Addr }) {
			return Blocker{
				BlockNoGoodReplica,
				fmt.Sprintf("master %s lists replica %s, which is not monitored yet", m.Address, line.Addr),
			}, true
		}
	}
	return Blocker{}, false
}

// replicaBlockers checks whether a healthy replica could replace the master. If so, it returns the
// faults of the other replicas as warnings. Otherwise it returns blockers that explain why none
// could.
func replicaBlockers(v observed.View) (blockers, warnings []Blocker) {
	m, hasEligible := v.Master, false
	if len(m.Instances) < 2 {
		if b, is := unknownReplicaBlocker(v); is {
			return []Blocker{b}, nil
		}
	}
	var broken []Blocker
	for i := range m.Instances {
		in := &m.Instances[i]
		if in.Addr == m.Address || in.Maintenance != nil || in.Quarantine != nil {
			continue
		}
		o, _ := v.Observe(in.Addr)
		if b, is := replicaFault(v, in.Addr, o); is {
			broken = append(broken, b)
			continue
		}
		if !hasEligible {
			code, _ := candidates.CheckAutomatic(v, *in, o)
			hasEligible = code == ""
		}
	}
	if hasEligible {
		return nil, broken
	}
	blockers = noCandidateBlockers(v, candidates.Select(v, raftfsm.Addr{}), raftfsm.Addr{})
	if m.Sync != nil && len(blockers) > 0 {
		blockers[0].Code = BlockNoSyncReplica
	}
	return append(blockers, slices.DeleteFunc(broken, func(b Blocker) bool {
		// the first blocker already reports this
		return len(blockers) > 0 && b.Code == BlockReplicaDown
	})...), nil
}

// replicaFault returns the problem of a replica that an operator must fix, if any. Such a replica
// may still be promoted if there is no better one.
func replicaFault(v observed.View, a raftfsm.Addr, o *detector.Observation) (Blocker, bool) {
	switch cut := disconnectedFor(v, a, o); {
	case o.Down:
		return Blocker{BlockReplicaDown, fmt.Sprintf("replica %s is down: %s", a, o.DownReason())}, true
	case cut > linkTimeout && o.CannotSave():
		return Blocker{BlockReplication, fmt.Sprintf("replica %s does not replicate until it can save", a)}, true
	case cut > linkTimeout && !v.Master.Isolated(a):
		return Blocker{
			BlockReplication,
			fmt.Sprintf("replica %s is not replicating: its link to %s:%d has been down for %s; "+
				"it cannot reach the master or cannot authenticate, so check its log, masterauth and masteruser",
				a, o.Info.MasterHost, o.Info.MasterPort, cut.Truncate(time.Second)),
		}, true
	case o.Info != nil && o.Info.MasterLinkUp && lineage.ExpectsReply(v, v.Master.Address) && candidates.IsLagging(v, o):
		missingWrites, _ := candidates.MissingWrites(v, a)
		return Blocker{
			BlockReplication,
			fmt.Sprintf("replica %s has a replication lag of %s, although its link to %s:%d is up; "+
				"check the replica's load and its network path to the master", a, missingWrites.Round(time.Second),
				o.Info.MasterHost, o.Info.MasterPort),
		}, true
	case len(o.Denied) > 0:
		return Blocker{
			BlockRights,
			fmt.Sprintf(
				"replica %s does not allow sentineld to run %s, which a failover needs; grant the missing ACL permissions to sentineld's user",
				a,
				strings.ToUpper(strings.Join(o.Denied, ", ")),
			),
		}, true
	}
	return Blocker{}, false
}

// credentialWarnings returns a warning if instances reject the configured credentials, so that
// sentineld still uses the previous ones.
func credentialWarnings(v observed.View) []Blocker {
	var at []string
	for _, in := range v.Master.Instances {
		if o, _ := v.Observe(in.Addr); o.FormerLogin {
			at = append(at, in.Addr.String())
		}
	}
	if len(at) == 0 {
		return nil
	}
	return []Blocker{
		{
			BlockFormerLogin,
			fmt.Sprintf(
				"the configured credentials are rejected by %s, so sentineld still uses the previous credentials there; "+
					"update the credentials in Redis, or correct auth-user and auth-pass",
				text.JoinFirstFew(at, ", "),
			),
		},
	}
}

// moduleWarnings returns a warning for each replica that has not loaded all of the master's
// modules.
func moduleWarnings(v observed.View) []Blocker {
	var out []Blocker
	for _, in := range v.Master.Instances {
		if in.Addr == v.Master.Address || in.Maintenance != nil {
			continue
		}
		if missing := candidates.MissingModules(v, in.Addr); len(missing) > 0 {
			out = append(out, Blocker{
				BlockModuleMissing, fmt.Sprintf("replica %s is missing modules that master %s has loaded: %s", in.Addr,
					v.Master.Address, text.JoinFirstFew(missing, ", ")),
			})
		}
	}
	return out
}

// duplicateAddressWarnings returns a warning for each replica that announces the address of another
// instance, for example because of a copied configuration file.
func duplicateAddressWarnings(v observed.View) []Blocker {
	var out []Blocker
	master, _ := v.Info(v.Master.Address)
	if master == nil || master.Role != raftfsm.RoleMaster {
		return nil
	}
	for _, a := range observed.CopiedAddresses(v.Master, master) {
		out = append(out, Blocker{BlockCopiedAddress, fmt.Sprintf(
			"a replica of %s announces the address of another instance, %s, and cannot be monitored; "+
				"find it with CLIENT LIST TYPE replica on %s, then correct its replica-announce-ip and replica-announce-port",
			v.Master.Address, a, v.Master.Address)})
	}
	return out
}

// linkTimeout is how long a replica may be disconnected before that is reported as a fault. Redis
// tries to reconnect every second.
const linkTimeout = 10 * time.Second

// disconnectedFor returns how long a replica has been disconnected from a master that serves. It
// returns 0 if the replica is connected or resyncing, or if nothing is known. An outage of the
// master does not count, because no replica can connect to an unresponsive or loading master.
func disconnectedFor(v observed.View, a raftfsm.Addr, o *detector.Observation) time.Duration {
	i := o.Info
	if i == nil || i.Role != raftfsm.RoleReplica || i.MasterLinkUp || o.AuthRejected {
		return 0
	}
	resyncing := i.SyncInProgress || i.Loading || candidates.AwaitsFullResync(v, a)
	masterResponds := lineage.ExpectsReply(v, v.Master.Address) && !v.Unresponsive(v.Master.Address)
	if resyncing || !masterResponds {
		return 0
	}
	master, _ := v.Observe(v.Master.Address)
	if master.Info != nil && master.Info.Loading {
		return 0
	}
	age := v.Now.Sub(o.InfoAt)
	cut := i.MasterLinkDown + age
	if i.MasterLinkDown < 0 { // the link has not been up since the process started or was repointed
		cut = min(i.Uptime+age, v.Now.Sub(o.RoleSince))
	}
	if outage := master.Outage; !outage.Last.IsZero() && v.Now.Sub(outage.Since) >= cut-linkTimeout {
		return min(cut, v.Now.Sub(outage.Last)) // the master's outage explains the time before
	}
	return cut
}
