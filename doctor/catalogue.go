package doctor

import (
	"maps"
)

// Entry holds what all findings with one code have in common.
//
// Advice and commands may contain placeholders. {master}, {node} and {instance} are replaced by
// shell-quoted names, {redis-cli} by the command that connects to the instance, and {value} by a
// value that the check supplies. {persist-acl} and {persist-setting} explain how to save a change.
// Steps that lose no data come first, and the advice must name the data that may be lost.
type Entry struct {
	Severity Severity
	// Condition describes when the finding is reported, in Markdown, for
	// docs/reference/findings.md.
	Condition           string
	Effect, Why, Advice string
	Commands            []string
	// These are the defaults for the fields of a [Finding] with the same names.
	Brief                                     string
	ClientsFailing, ClientsMayFail, Unhealthy bool
}

// These texts describe the impact of a finding on clients.
const (
	effectNoWrites      = "clients cannot write"
	effectNoReplies     = "clients of the proxies get no replies"
	effectSlowReplies   = "clients of the proxies get slow replies"
	effectStalls        = "clients get no replies during each stall, and may time out"
	effectKeysGone      = "clients no longer find the lost keys"
	effectNoConnections = "clients cannot open new connections"
	effectLostWrites    = "clients lose acknowledged writes"
	effectMissingData   = "clients may be missing data that only this instance has"
	effectSomeClients   = "affected clients get errors or stale responses"
	effectRejected      = "clients that use the same credentials are rejected too"
	effectNoLookups     = "clients that depend on the same DNS server cannot open new connections"
	effectNoFailover    = "no client impact until a master fails"
	effectNoSuccessor   = "clients are waiting for a new master"
	effectAfterFailover = "no client impact until this instance is promoted"
	effectNoLookup      = "clients cannot look up their masters"
	effectUnknown       = "clients may be failing"
	effectKeepsClients  = "clients that are still connected to this former master get errors"
	effectNone          = "no client impact"

	effectWrongMaster      = "clients that query that node's address are sent to the wrong instance"
	effectMaybeWrongMaster = "clients that query Redis Sentinel may be sent to the wrong instance"
)

// effects lists the constants above.
var effects = []string{
	effectNoWrites, effectNoConnections, effectLostWrites, effectSomeClients, effectNoFailover, effectNoSuccessor,
	effectAfterFailover, effectNone, effectNoLookups, effectRejected, effectNoReplies, effectSlowReplies,
	effectNoLookup, effectUnknown, effectKeepsClients, effectWrongMaster, effectMaybeWrongMaster,
	effectStalls, effectKeysGone, effectMissingData,
}

// configRewriteCommand persists a CONFIG SET. It is omitted for an instance without a configuration
// file, and with config-rewrite no.
const configRewriteCommand = "{redis-cli} CONFIG REWRITE"

// persistAdvice ends the advice for a CONFIG SET, because CONFIG REWRITE is not enough in every
// setup. editConfigAdvice replaces it with config-rewrite no.
const (
	persistAdvice = ". If Redis gets its settings from Helm chart values, configuration management " +
		"or command-line arguments, make the same change there"
	editConfigAdvice = ". config-rewrite is no, so make the same change in the configuration that Redis starts with"
)

// The advice for maxclients avoids redis-cli, which cannot connect either.
const (
	freeConnectionsBrief  = "on the Redis host, find the application with the most connections, and restart it"
	freeConnectionsAdvice = "restart or fix the application that has the most connections; it may be leaking them. " +
		"If all the connections are needed, raise maxclients as soon as redis-cli can connect again. " +
		"To list the connections, run this command on the Redis host"
	listConnectionsCommand = "ss -tn sport = :{value}"
)

// maskSentinelCommand stops Redis Sentinel. A unit that is only disabled can be enabled again by configuration
// management, and then takes a node's port at the next boot.
const maskSentinelCommand = "systemctl mask --now redis-sentinel"

// run returns its arguments as the Commands of an entry.
func run(commands ...string) []string { return commands }

// supersededBy maps a code to the codes that describe the same cause better. A finding is dropped
// if one of those is reported for the same subject, for its peer or for the cluster, so that each
// cause is reported once.
var supersededBy = map[string][]string{
	"node_silent": {"node_certificate_expired", "cluster_secret_differs", "node_port_taken"},
	"node_unheard": {
		"node_silent", "node_certificate_expired", "disk_full", "node_damaged", "node_not_repaired", "node_removed",
		"node_port_taken",
	},
	"node_lagging":          {"node_silent", "disk_full", "node_damaged", "node_not_repaired"},
	"node_joining":          {"node_damaged", "node_not_repaired"},
	"proxy_closed":          {"node_diverged", "node_damaged", "node_not_repaired", "node_cloned"},
	"node_no_leader":        {"no_leader", "no_majority"},
	"port_unreachable":      {"node_port_taken"},
	"name_unresolved":       {"dns_unavailable"},
	"quorum_all":            {"quorum_unheard"},
	"no_promotable":         {"copies_repeat"},
	"replica_syncing":       {"copies_repeat"},
	"replication_down":      {"copies_repeat"},
	"replica_link_down":     {"copies_repeat"},
	"master_full":           {"master_smaller"},
	"maxmemory_differs":     {"master_smaller"},
	"eviction_differs":      {"master_smaller"},
	"min_replicas_at_risk":  {"min_replicas_unmet"},
	"restart_unsafe":        {"sync_restart_unsafe", "start_role_unsafe"},
	"safe_restarts_missing": {"restart_unsafe"},
	"master_silent":         {"master_down"},
	"failover_open":         {"failover_stuck"},
	"rights_unknown":        {"master_loading", "writes_blocked"},
	"master_unseen":         {"master_silent"},
	"login_rejected":        {"tls_refused", "certificate_expired"},
	"tls_refused":           {"certificate_expired"},
}

// Catalogue describes every kind of finding, by code. The meaning of a released code must not
// change.
var Catalogue = mergeEntries(
	clusterEntries, nodeEntries, masterEntries, settingsEntries, clientEntries, instanceEntries, syncEntries,
	zoneEntries, userEntries, integrityEntries, serviceEntries, backupEntries,
)

// mergeEntries returns the entries of all subjects in one map.
func mergeEntries(subjects ...map[string]Entry) map[string]Entry {
	all := map[string]Entry{}
	for _, entries := range subjects {
		maps.Copy(all, entries)
	}
	return all
}
