package doctor

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

var update = flag.Bool("update", false, "rewrite the findings reference")

const referencePath = "../docs/reference/findings.md"

const referenceIntro = `<!-- Made by: go test ./doctor -run TestFindingsReference -update -->
# Findings reference

A finding is a problem or a warning that sentineld has detected. Each finding has a code, which appears in the output of
~sentinelctl doctor~, in JSON output, and in the ~code~ label of metrics and alerts. This page describes every code.
Codes keep their meaning from release to release, but the texts may change.

- A **problem** means that something does not work, or will not work when it is needed.
- A **warning** means that the system works now, but is degraded or may fail in some situations.

In each entry, *Current client impact* describes the effect on clients right now. *Why it matters* also covers harm that
may occur later, for example during the next failover.

This page shows the default client impact and fix for each code. If sentineld knows the specific cause, the finding in
the command output gives more precise advice. The output also has real values in place of NAME (the master), NODE,
HOST:PORT (the instance) and the other placeholders.

A *node* is a sentineld process, and the *leader* is the node that is the Raft leader. The *queried node* is the node that
~sentinelctl~ is connected to. An *instance* is a Redis server, and a *group* is a master with its replicas.

See [Health checks](../guides/health-checks.md) for how and when the checks run, and
[Troubleshooting](../troubleshooting.md) to search by symptom.
`

// placeholders maps the text of {value} in the reference to the codes that use it.
var placeholders = map[string][]string{
	"FILE":          {"config_fault", "config_not_applied", "lost_writes"},
	"PORT":          {"max_clients", "replica_max_clients"},
	"HOST":          {"name_unresolved", "dns_unavailable", "host_unreliable"},
	"USER":          {"users_reinstated"},
	"DIR":           {"disk_full", "inodes_out", "fsync_too_slow"},
	"SET_ASIDE_DIR": {"node_repaired"},
	"N":             {"quorum_unreachable", "quorum_unheard", "quorum_all", "zone_quorum_lost", "zone_quorum_alone"},
	"FLAGS":         {"keyspace_events_missing"},
	"ZONE":          {"zone_majority", "zone_no_replica", "zone_strict_no_member", "zone_drained"},
	"BYTES":         {"maxmemory_smaller", "master_full"},
	"MASTER PORT":   {"replica_through_proxy", "address_reused"},
	"SAVE_RULES":    {"save_rules_damaged"},
	"SETTING VALUE": {"persistence_missing"},
	"USER +COMMAND": {"command_denied", "fence_denied", "switchover_limited", "settings_unknown", "lost_writes_denied"},
}

// guides maps links to the codes whose sections end with them.
var guides = map[string][]string{
	"[Disaster recovery](../guides/disaster-recovery.md)": {"no_leader", "no_majority"},
	"[Adding and removing nodes](../guides/add-remove-nodes.md)": {
		"voters_one", "voters_even", "member_missing", "foreign_node", "node_removed",
	},
	"[Upgrading sentineld](../guides/upgrade.md)": {
		"versions_differ", "feature_level_blocked", "level_too_low",
	},
	"[Security](../guides/security.md)": {
		"node_certificate_ends", "node_certificate_expired", "tls_refused", "login_rejected", "former_login",
		"logins_refused",
	},
	"[Client errors](../guides/health-checks.md#client-errors)": {
		"writes_blocked", "max_clients", "master_loading", "readonly_errors", "master_full",
	},
	"[Overwritten Secret](../guides/kubernetes-passwords.md#recover-from-an-overwritten-secret)": {
		"secret_overwritten",
	},
	"[DNS outages](../guides/proxy.md#dns-outages)": {"dns_unavailable"},
	"[Proxy](../guides/proxy.md)": {
		"proxy_closed", "proxy_exposes_redis", "proxy_names_hidden", "proxy_unknown",
	},
	"[Replicas and announced proxies](../guides/proxy.md#send-sentinel-clients-to-the-proxy)": {
		"replica_through_proxy", "replica_behind_proxy",
	},
	"[Lost writes](../guides/lost-writes.md)": {"lost_writes", "lost_writes_denied", "replica_written"},
	"[Restore a backup](../guides/data-backup.md#undo-a-flushall-restore-a-backup)": {
		"keys_vanished",
	},
	"[Overdue backups](../guides/data-backup.md#overdue-backups)": slices.Collect(maps.Keys(backupEntries)),
	"[Rotate a Redis password](../guides/security.md#rotate-a-redis-password)": {
		"rotation_unfinished",
	},
	"[Quarantine](../guides/quarantine.md)": {"quarantined"},
	"[Resolve a held master](../concepts/operator-waits.md#resolve-a-held-master)": {
		"held",
	},
	"[Split-brain](../concepts/data-safety.md#split-brain)": {
		"fence_denied", "replication_client",
	},
	"[Failure detection](../concepts/failure-detection.md)": {
		"master_down", "failovers_repeat", "verdicts_withheld",
	},
	"[Replica selection](../concepts/replica-selection.md)":     {"no_promotable"},
	"[Restart guard](../concepts/data-safety.md#restart-guard)": {"restart_unsafe"},
	"[Safe restarts](../guides/safe-restarts.md)": {
		"safe_restarts_missing", "save_rules_damaged",
	},
	"[Migrating from Redis Sentinel](../guides/migrate-from-sentinel.md)": {
		"sentinels_active", "no_sentinel_port", "node_port_taken",
	},
	"[Configuration drift](../guides/config-drift.md)": {
		"module_missing", "maxmemory_smaller", "eviction_worse", "persistence_missing", "users_missing",
		"promotion_harmful",
	},
	"[Zones](../guides/zones.md)":                              slices.Collect(maps.Keys(zoneEntries)),
	"[Diverged or damaged nodes](../guides/diverged-nodes.md)": slices.Collect(maps.Keys(integrityEntries)),
	"[ACL permissions](acl-permissions.md)": {
		"command_denied", "switchover_limited", "settings_unknown",
	},
}

// TestFindingsReference checks that the findings reference matches the catalogue; -update writes
// it.
func TestFindingsReference(t *testing.T) {
	got := reference()
	if *update {
		if err := os.WriteFile(referencePath, []byte(got), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s is out of date; run: go test ./doctor -run TestFindingsReference -update", referencePath)
	}
}

// TestEveryCodeIsDescribed checks that the reference has everything it needs for each code.
func TestEveryCodeIsDescribed(t *testing.T) {
	page := reference()
	for code, e := range Catalogue {
		if !strings.Contains(page, "\n### "+code+"\n") {
			t.Errorf("%s belongs to none of the subjects", code)
		}
		if e.Condition == "" || e.Why == "" || e.Advice == "" || !slices.Contains(effects, e.Effect) {
			t.Errorf("%s: got %+v, want a condition, a reason, advice and one of the known effects", code, e)
		}
		if strings.Contains(e.Advice+strings.Join(e.Commands, ""), "{value}") && keyOf(placeholders, code) == "" {
			t.Errorf("%s uses {value}, but has no entry in placeholders", code)
		}
	}
	for _, table := range []map[string][]string{placeholders, guides} {
		for key, codes := range table {
			for _, code := range codes {
				if _, known := Catalogue[code]; !known || keyOf(table, code) != key {
					t.Errorf("%s lists %s, which is unknown or listed twice", key, code)
				}
			}
		}
	}
}

// subjects are the sections of the reference.
var subjects = []struct {
	title   string
	entries map[string]Entry
}{
	{"Whether clients are served", serviceEntries},
	{"Masters and replication", masterEntries},
	{"Client errors", clientEntries},
	{"Access to Redis", instanceEntries},
	{"Redis settings and versions", settingsEntries},
	{"Redis users", userEntries},
	{"Backups", backupEntries},
	{"Synchronous mode", syncEntries},
	{"Zones", zoneEntries},
	{"The cluster", clusterEntries},
	{"Nodes", nodeEntries},
	{"Diverged or damaged nodes", integrityEntries},
}

var severityNames = map[Severity]string{Problem: "problem", Warning: "warning"}

// reference renders the catalogue as Markdown, with a table of contents and a section for each subject.
func reference() string {
	var b strings.Builder
	b.WriteString(strings.ReplaceAll(referenceIntro, "~", "`"))
	b.WriteString("\n| Subject | Problems | Warnings |\n|---|---|---|\n")
	for _, s := range subjects {
		fmt.Fprintf(&b, "| [%s](#%s) | %s | %s |\n", s.title, strings.ReplaceAll(strings.ToLower(s.title), " ", "-"),
			linksTo(s.entries, Problem), linksTo(s.entries, Warning))
	}
	for _, s := range subjects {
		fmt.Fprintf(&b, "\n## %s\n", s.title)
		for _, code := range slices.Sorted(maps.Keys(s.entries)) {
			writeEntry(&b, code)
		}
	}
	return b.String()
}

// linksTo returns the links to the entries with a severity.
func linksTo(entries map[string]Entry, severity Severity) string {
	var links []string
	for _, code := range slices.Sorted(maps.Keys(entries)) {
		if entries[code].Severity == severity {
			links = append(links, fmt.Sprintf("[`%s`](#%[1]s)", code))
		}
	}
	return strings.Join(links, ", ")
}

// writeEntry renders one entry. Its heading is the code, so that the code is also the anchor.
func writeEntry(b *strings.Builder, code string) {
	e := Catalogue[code]
	fill := strings.NewReplacer(
		"{master}", "NAME", "{node}", "NODE", "{instance}", "HOST:PORT", "{redis-cli}", "redis-cli -h HOST -p PORT",
		"{value}", keyOf(placeholders, code), "{persist-acl}", text.HowToPersistACL(true),
		"{persist-setting}", persistAdvice,
	).Replace
	fmt.Fprintf(b, "\n### %s\n\n", code)
	item := func(label, text string) { fmt.Fprintln(b, wrap("- **"+label+":** "+text, "  ")) }
	item("Severity", severityNames[e.Severity])
	item("Condition", e.Condition)
	item("Current client impact", sentence(e.Effect))
	item("Why it matters", sentence(e.Why))
	item("Fix", sentence(fill(e.Advice)))
	if len(e.Commands) > 0 {
		fmt.Fprintf(b, "\n```\n%s\n```\n", fill(strings.Join(e.Commands, "\n")))
	}
	if link := keyOf(guides, code); link != "" {
		fmt.Fprintf(b, "\nSee %s.\n", link)
	}
}

// keyOf returns the key under which a table lists a code, or "".
func keyOf(table map[string][]string, code string) string {
	for _, key := range slices.Sorted(maps.Keys(table)) {
		if slices.Contains(table[key], code) {
			return key
		}
	}
	return ""
}

func sentence(s string) string { return strings.ToUpper(s[:1]) + s[1:] + "." }

// wrap breaks text into lines of about 120 columns, and indents all but the first.
func wrap(text, indent string) string {
	var lines []string
	line := ""
	for word := range strings.FieldsSeq(text) {
		switch {
		case line == "":
			line = word
		case len(line)+1+len(word) > 120:
			lines, line = append(lines, line), indent+word
		default:
			line += " " + word
		}
	}
	return strings.Join(append(lines, line), "\n")
}
