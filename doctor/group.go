package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// checkGroup adds the findings and passed checks about one master and its replicas to r, from the
// quorum to the Redis settings and certificates. It evaluates the inspection results in g, and
// contacts no instance.
func checkGroup(r *report, f Facts, g Group) {
	m := g.Master
	check := func(name, passed string, evaluate func(rep *reporter)) {
		r.runCheck(Subject{Master: m.Name}, name, passed, func(rep *reporter) {
			rep.master, rep.noConfigFile = m, g.noConfigFile
			evaluate(rep)
		})
	}
	check("quorum", fmt.Sprintf("quorum %d of %d voters", m.Options.Quorum, f.Voters), func(rep *reporter) {
		rep.skipped = m.Options.Quorum > f.Voters
		if m.Options.Quorum == f.Voters && f.Voters > 1 {
			rep.withValue(majorityArg(max(3, f.Voters))).add("quorum_all",
				"the quorum is %d, which requires all voters", m.Options.Quorum)
		}
	})
	check("watched", "the master is up, and automatic failover is active", func(rep *reporter) {
		checkMonitoring(rep, f, g)
	})
	check("reached", fmt.Sprintf("all %d instances respond and accept the credentials", len(g.Instances)),
		func(rep *reporter) {
			for _, in := range g.Instances {
				checkReachable(rep, f, m, in)
				checkInstanceRoundTrip(rep, f, m, in)
			}
		})
	// No advice may change the settings of an unrelated server.
	listed := g
	g.Instances = slices.DeleteFunc(slices.Clone(g.Instances), func(in Instance) bool { return isReused(m, in.Addr) })
	check("clients", "no instance is blocking writes or rejecting connections", func(rep *reporter) {
		rep.skipped = !g.master().inspected()
		rep.skipIfKnown("writes_blocked", "max_clients", "readonly_errors", "master_loading", "master_stalls")
		checkClients(rep, g)
		checkStalls(rep, f, g)
	})
	inspected, readable := 0, 0
	for _, in := range g.Instances {
		if in.inspected() {
			inspected++
		}
		if in.inspected() && in.Settings != nil {
			readable++
		}
	}
	check("commands", fmt.Sprintf("every command that sentineld needs is allowed on %d of %d instances", inspected,
		len(g.Instances)), func(rep *reporter) {
		rep.skipped = inspected == 0
		for _, in := range g.Instances {
			checkPermissions(rep, g, in)
		}
	})
	check("replicas", "at least one replica is eligible for promotion", func(rep *reporter) {
		checkPromotableReplica(rep, listed)
	})
	check("failover", "a failover would succeed now", func(rep *reporter) {
		rep.skipped = f.Leader == "" || f.failoverUnconfirmed || allReplicasQuarantined(m)
		rep.skipIfKnown("held", "paused", "master_down", "quorum_unreachable", "quorum_unheard", "failover_blocked",
			"failover_stuck", "no_replica", "no_promotable",
			"replica_syncing", "replication_down", "command_denied",
			"sync_no_member", "sync_strict_no_member", "sync_no_suitable_member", "sync_master_restarted")
		checkMasterauth(rep, g)
		checkResyncLoop(rep, g, f.Now)
	})
	check("settings", fmt.Sprintf("the settings are suitable for a master (%d of %d instances checked)", readable,
		len(g.Instances)), func(rep *reporter) {
		rep.skipped = readable == 0
		checkSettings(rep, g)
		checkMissingUsers(rep, g)
		checkHarms(rep, g)
	})
	check("restarts", describeSafeStarts(g), func(rep *reporter) { checkSafeStarts(rep, g) })
	if m.Sync != nil {
		check("sync", "the proxies, clients and settings are suitable for synchronous mode", func(rep *reporter) {
			checkSyncSetup(rep, f, g)
		})
	}
	check("tls", "no instance certificate expires soon", func(rep *reporter) {
		rep.skipped = true
		for _, in := range g.Instances {
			rep.skipped = rep.skipped && in.CertificateExpiry.IsZero()
			checkCertificate(rep, f, in)
		}
	})
}

// checkMonitoring reports what interferes with the monitoring of a group: active Redis Sentinels,
// foreign replicas and repeated failovers.
func checkMonitoring(rep *reporter, f Facts, g Group) {
	rep.skipIfKnown("held", "paused", "master_down", "master_unseen", "address_conflict")
	checkSentinels(rep, f, g)
	var slow []Call
	for _, in := range g.Instances {
		checkForeignReplica(rep, g.Master, in)
		slow = append(slow, in.Slow...)
	}
	checkRepeatedFailovers(rep, g.Master, slow, f.Now)
}

// master returns the inspection results of the committed master.
func (g Group) master() Instance { return g.instanceAt(g.Master.Address) }

// instanceAt returns the inspection results of the instance at a. An address outside the group is
// returned as unvisited.
func (g Group) instanceAt(a raftfsm.Addr) Instance {
	for _, in := range g.Instances {
		if in.Addr == a {
			return in
		}
	}
	return Instance{Addr: a, Unvisited: true}
}

func (g Group) noConfigFile(a raftfsm.Addr) bool { return g.instanceAt(a).NoConfigFile }

// instancesToConfigure returns the master and then the replicas whose settings a fix should change
// too, because any of them may become the master. Quarantined and unreachable replicas are omitted.
func (g Group) instancesToConfigure() []Instance {
	all := []Instance{g.master()}
	for _, in := range g.Instances {
		if in.Addr != g.Master.Address && in.inspected() && !g.Master.Quarantined(in.Addr) {
			all = append(all, in)
		}
	}
	return all
}

// linkBroken reports whether a replica has no link to its master, although it should have one.
func (g Group) linkBroken(in Instance) bool { return in.LinkDown && !g.Master.Isolated(in.Addr) }

// checkForeignReplica reports a listed replica that is not part of the group, or that the cluster
// itself has put into maintenance because another system keeps reconfiguring it.
func checkForeignReplica(rep *reporter, m *raftfsm.Master, in Instance) {
	known, _ := m.Instance(in.Addr)
	autoMaintenance := known.Maintenance != nil && known.Maintenance.Actor == ""
	switch {
	case !m.IsMember(in.Addr) && autoMaintenance:
		rep.addForInstance(in.Addr, "replica_foreign", "is ignored by the cluster: %s", known.Maintenance.Reason)
	case !m.IsMember(in.Addr) && in.Role == raftfsm.RoleMaster:
		rep.addForInstance(in.Addr, "replica_foreign",
			"is listed as a replica, but is a master and has never been seen with data of %s", m.Name)
	case isReused(m, in.Addr):
		rep.withValue(m.Address.Host, strconv.Itoa(int(m.Address.Port))).
			addForInstance(in.Addr, "address_reused", "is ignored by the cluster: %s", known.Maintenance.Reason)
	case autoMaintenance:
		rep.addForInstance(in.Addr, "replica_taken", "is ignored by the cluster: %s", known.Maintenance.Reason)
	}
}

// isReused reports whether the cluster ignores the address a, because an unrelated process has replaced the replica.
func isReused(m *raftfsm.Master, a raftfsm.Addr) bool {
	in, _ := m.Instance(a)
	return in.Replaced && in.Maintenance != nil && in.Maintenance.Actor == ""
}

// noReason is shown in place of an empty reason.
const noReason = "no reason was given"

// checkReachable reports an instance that was not inspected, with the reason: it does not respond,
// rejects the connection, or is a Sentinel. If other nodes can reach an unresponsive instance, the
// finding names them.
func checkReachable(rep *reporter, f Facts, m *raftfsm.Master, in Instance) {
	known, _ := m.Instance(in.Addr)
	switch {
	case in.Unvisited:
		rep.addForInstance(in.Addr, "instance_unvisited", "was not checked")
	case in.Expired: // checkCertificate reports this.
	case in.AtMaxClients: // checkMaxClients reports this.
		rep.skipped = true
	case in.ConnectError != "" && known.Maintenance != nil:
		rep.addForInstance(in.Addr, "instance_silent_maintained", "does not respond: %s", in.ConnectError)
	case in.ConnectError != "":
		why := in.ConnectError
		others := slices.DeleteFunc(f.nodesReaching(in.Addr), func(n string) bool { return n == f.QueriedNode })
		if len(others) > 0 {
			why += "; it is reachable from " + strings.Join(others, ", ")
		}
		code := "instance_silent"
		if in.Addr == m.Address {
			code = "master_silent"
		}
		rep.addForInstance(in.Addr, code, "does not respond to node %s: %s", f.QueriedNode, why).
			ClientsFailing = in.Addr == m.Address && len(others) == 0
	case in.TLSFailed:
		rep.addForInstance(in.Addr, "tls_refused", "cannot be reached over TLS: %s", in.AuthError)
	case in.AuthError != "":
		rep.addForInstance(in.Addr, "login_rejected", "rejects the credentials: %s", in.AuthError)
	case in.Sentinel:
		rep.addForInstance(in.Addr, "not_redis", "is a Sentinel, not a Redis server")
	}
}

// inspected reports whether the inspection could connect to the instance and read its details.
func (in Instance) inspected() bool {
	return !in.Unvisited && in.ConnectError == "" && in.AuthError == "" && !in.Sentinel && !in.AtMaxClients
}

// withACLRules returns a reporter whose {value} is sentineld's ACL user, followed by the rules that
// allow the given commands.
func (rep *reporter) withACLRules(commands ...string) *reporter {
	words := []string{cmp.Or(rep.master.Options.AuthUser, "default")}
	for _, c := range commands {
		words = append(words, "+"+strings.ReplaceAll(c, " ", "|"))
	}
	return rep.withValue(words...)
}

// checkPermissions reports the commands that sentineld needs but that an instance denies or does
// not recognize. It also reports a permission check that could not run, as a save failure if the
// reply was MISCONF.
func checkPermissions(rep *reporter, g Group, in Instance) {
	if !in.inspected() {
		return
	}
	for _, c := range in.Denied {
		rep.withACLRules(c).addForInstance(in.Addr, "command_denied", "does not allow sentineld to run %s",
			strings.ToUpper(c))
	}
	for _, c := range in.Missing {
		rep.addForInstance(in.Addr, "command_missing", "does not recognize the command %s", strings.ToUpper(c))
	}
	if len(in.Switchover) > 0 {
		rep.withACLRules(in.Switchover...).addForInstance(in.Addr, "switchover_limited",
			"does not allow sentineld to run %s", strings.ToUpper(strings.Join(in.Switchover, ", ")))
	}
	if len(in.Options) > 0 && g.Master.Options.Fence {
		rep.withACLRules(in.Options...).addForInstance(in.Addr, "fence_denied", "does not allow sentineld to run %s",
			strings.ToUpper(strings.Join(in.Options, ", ")))
	}
	checkLostWritesPermissions(rep, g, in)
	// Redis returns the same error for every command, so the first line is enough.
	switch why, _, _ := strings.Cut(in.RightsUnknown, "\n"); {
	case strings.Contains(why, "MISCONF"):
		reportSaveFailure(rep, in.Addr, in.Role, false)
	case why != "":
		rep.addForInstance(in.Addr, "rights_unknown", "could not be checked for ACL permissions: %s", why)
	}
}

// reportSaveFailure reports a Redis instance that cannot save its data, and therefore rejects writes with
// MISCONF. role is the role that it reports, and parked is true for a replica of the unused address.
func reportSaveFailure(rep *reporter, a raftfsm.Addr, role raftfsm.Role, parked bool) {
	what := "cannot save its data and rejects writes (MISCONF)"
	if parked {
		what = "cannot save its data"
	}
	f := rep.addForInstance(a, "saving_fails", "%s", what)
	switch {
	case a == rep.master.Address:
	case role == raftfsm.RoleMaster:
		f.setEffect(effectSomeClients, true)
	case parked && !rep.master.Quarantined(a):
		f.setEffect(effectNoFailover, false)
		f.Text += "; until it can, it waits as a replica of the unused address " + raftfsm.QuarantineAddr.String()
		f.setAdvice("free disk space, or fix the cause that the instance's log names. Then start a save. "+
			"The instance replicates from the master again once a save has succeeded",
			rep.expand(a, "{redis-cli} BGSAVE"))
	default:
		f.setEffect(effectAfterFailover, false)
	}
}

// checkPromotableReplica decides whether the check for a promotable replica is shown as passed; it
// never adds a finding. The check passes if an inspected replica may ever be promoted and is not
// quarantined, and no_promotable is not already known. Otherwise it is marked as skipped.
func checkPromotableReplica(rep *reporter, g Group) {
	rep.skipped = !slices.ContainsFunc(g.Instances, func(in Instance) bool {
		return in.Addr != g.Master.Address && in.inspected() && g.Master.MayEverPromote(in.Addr, in.Priority) &&
			!g.Master.Quarantined(in.Addr)
	})
	rep.skipIfKnown("no_promotable")
}

// checkCertificate reports an instance whose TLS certificate has expired or expires soon.
func checkCertificate(rep *reporter, f Facts, in Instance) {
	left := in.CertificateExpiry.Sub(f.Now)
	switch {
	case in.Expired:
		rep.addForInstance(in.Addr, "certificate_expired", "has a certificate that is not valid now: %s",
			in.ConnectError).ClientsFailing = in.Addr == rep.master.Address
	case in.CertificateExpiry.IsZero():
	case left <= 0:
		rep.addForInstance(in.Addr, "certificate_expired", "has a certificate that expired on %s",
			formatDate(in.CertificateExpiry)).ClientsFailing = in.Addr == rep.master.Address
	case left < certificateWarn:
		rep.addForInstance(in.Addr, "certificate_expires", "has a certificate that expires on %s, in %d days",
			formatDate(in.CertificateExpiry), int(left.Hours()/24))
	}
}

func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func formatTime(t time.Time) string { return t.UTC().Format("15:04:05 UTC") }

// checkMasterauth reports disconnected replicas whose masterauth differs from the master's
// requirepass. It skips connected replicas, which may use another password of the same user, and
// replicas with a masteruser, to which requirepass does not apply.
func checkMasterauth(rep *reporter, g Group) {
	wanted := g.master().Requirepass
	for _, in := range g.Instances {
		passwordsDiffer := !wanted.IsZero() && !in.Masterauth.IsZero() && in.Masterauth != wanted
		if g.linkBroken(in) && in.Masteruser == "" && passwordsDiffer {
			rep.addForInstance(in.Addr, "masterauth_wrong",
				"has a masterauth that differs from the requirepass of master %s, and its replication link is down",
				g.Master.Address)
		}
	}
}
