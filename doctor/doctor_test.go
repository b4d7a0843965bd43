package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var now = time.Date(2026, 11, 28, 12, 0, 0, 0, time.UTC)

func at(host string) raftfsm.Addr { return raftfsm.Addr{Host: host, Port: 6379} }

func node(id string) Node {
	n := Node{
		ID: id, RaftID: id + "-1", Version: "0.4.0", MaxLevel: 4, Role: "follower", Leader: "a", Probes: true,
		Config: Config{
			ClusterName: "prod", RaftTiming: "default", BootstrapExpect: 3, Peers: []string{"a:1", "b:1", "c:1"},
		},
		Disk: Disk{
			Dir: "/var/lib/sentineld", Free: 10 << 30, Size: 20 << 30, FreeInodes: 1 << 20, Inodes: 2 << 20,
			FsyncP50: time.Millisecond, FsyncSamples: minFsyncSamples,
		},
	}
	for _, of := range []string{"a", "b", "c"} {
		if of != id {
			n.Ports = append(n.Ports, Port{Node: of, Kind: "raft", Addr: raftfsm.Addr{Host: of, Port: 26579}})
		}
	}
	return n
}

func instance(host string, role raftfsm.Role) Instance {
	return Instance{
		Addr: at(host), Role: role, Version: "7.2.4", Priority: 100,
		Settings: map[string]string{
			"maxmemory": "1000000000", "maxmemory-policy": "noeviction", "appendonly": "yes", "save": "3600 1",
			"replica-read-only":     "yes",
			"min-replicas-to-write": "0", "requirepass": "set", "masterauth": "set",
		},
	}
}

// healthyFacts returns the facts of a healthy cluster: three nodes, and a master with two replicas.
func healthyFacts() Facts {
	m := &raftfsm.Master{Name: "m", Options: raftfsm.Options{Quorum: 2, ConfigRewrite: true}, Address: at("r1")}
	// a second address of one of its instances
	m.Conflicts = []raftfsm.Conflict{{Addr: at("r9"), Other: "m"}}
	s := Group{Master: m}
	for _, h := range []string{"r1", "r2", "r3"} {
		m.Instances = append(m.Instances, raftfsm.Instance{Addr: at(h)})
		role := raftfsm.RoleReplica
		if h == "r1" {
			role = raftfsm.RoleMaster
		}
		s.Instances = append(s.Instances, instance(h, role))
	}
	return Facts{
		Now: now, QueriedNode: "a", Leader: "a", Level: 4, Voters: 3, Nodes: []Node{node("a"), node("b"), node("c")},
		Groups: []Group{s},
	}
}

func TestHealthyClusterPassesEveryCheck(t *testing.T) {
	found := Diagnose(healthyFacts()).Findings
	for _, f := range found {
		if f.Severity != OK || f.What == "" || f.Why != "" || f.Advice != "" {
			t.Errorf("got %+v; want a passed check with a description and no advice", f)
		}
	}
	// Every check yields one finding per subject, except the clock check of the queried node, and
	// the TLS check of the master, which does not use TLS.
	if want := 6 + 3*9 - 1 + 8; len(found) != want {
		t.Errorf("%d checks passed, want %d", len(found), want)
	}
}

func TestJoinOnlyNodeIsNotConfigurationDrift(t *testing.T) {
	f := healthyFacts()
	f.Nodes[2].Config.BootstrapExpect = 0
	for _, x := range CheckNodes(f) {
		if x.Severity != OK {
			t.Errorf("got %s: %s", x.Code, x.What)
		}
	}
}

// TestDiagnoseReportsEachFault checks that each fault is found, and nothing else.
func TestDiagnoseReportsEachFault(t *testing.T) {
	hour := raftfsm.Pause{Actor: "eve", Reason: "disks"}
	covered := map[string]bool{}
	for _, c := range []struct {
		code    string
		subject string
		what    string // part of the finding's text
		change  func(f *Facts)
	}{
		{"voters_one", "cluster", "one voter", func(f *Facts) { f.Voters, f.Nodes, f.Groups = 1, nil, nil }},
		{"voters_even", "cluster", "even number of voters (4)", func(f *Facts) { f.Voters = 4 }},
		{"member_missing", "cluster", "lists 4 nodes, but the member count is 3", func(f *Facts) {
			for i := range f.Nodes {
				f.Nodes[i].Config.Peers = []string{"a:1", "b:1", "c:1", "d:1"}
			}
		}},
		{"versions_differ", "cluster", "0.4.0 on a, c; 0.5.0 on b", func(f *Facts) { f.Nodes[1].Version = "0.5.0" }},
		{"cluster_name_differs", "cluster", "prod on a, b; test on c", func(f *Facts) {
			f.Nodes[2].Config.ClusterName = "test"
		}},
		{"raft_timing_differs", "cluster", "lan on b", func(f *Facts) { f.Nodes[1].Config.RaftTiming = "lan" }},
		{"bootstrap_expect_differs", "cluster", "2 on b", func(f *Facts) { f.Nodes[1].Config.BootstrapExpect = 2 }},
		{"cluster_peers_differ", "cluster", "none on c", func(f *Facts) {
			f.Nodes[1].Config.Peers = []string{"c:1", "b:1", "a:1"} // the order does not matter
			f.Nodes[2].Config.Peers = nil
		}},
		{"level_too_low", "node b", "up to 3, but the cluster is at level 4", func(f *Facts) {
			f.Nodes[1].MaxLevel = 3
		}},

		{"node_silent", "node b", "no route; no node can reach any", func(f *Facts) {
			f.Nodes[1] = Node{ID: "b", RaftID: "b-1", Version: "0.4.0", Fault: connfault.Fault{Text: "no route"}}
			f.Nodes[0].Ports[0].DialError, f.Nodes[2].Ports[1].DialError = "no route", "no route"
		}},
		{"node_silent", "node b", "does not respond to node a: no answer", func(f *Facts) {
			f.Nodes[1] = Node{ID: "b", RaftID: "b-1", Version: "0.4.0", Fault: connfault.Fault{Text: "no answer"}}
		}},
		{"node_unregistered", "node b-1", "not registered", func(f *Facts) {
			f.Nodes[1] = Node{ID: "b-1", Unregistered: true}
		}},
		{"node_other_leader", "node b", "reports c as the leader", func(f *Facts) { f.Nodes[1].Leader = "c" }},
		{"node_drained", "node b", "is drained by eve: disks", func(f *Facts) { f.Nodes[1].Drain = &hour }},
		{"config_fault", "node b", "x.conf:3", func(f *Facts) {
			f.Nodes[1].Config.Faults = []string{"x.conf:3: unknown"}
		}},
		{"config_warning", "node b", "x.conf:4", func(f *Facts) {
			f.Nodes[1].Config.Warnings = []string{"x.conf:4: given again"}
		}},
		{"reload_pending", "node b", "loglevel, port", func(f *Facts) {
			f.Nodes[1].Config.ReloadPending = []string{"loglevel", "port"}
		}},
		{"restart_pending", "node b", "dir", func(f *Facts) { f.Nodes[1].Config.RestartPending = []string{"dir"} }},
		{"proxy_closed", "node b", "the proxy for m on port 6379: in use", func(f *Facts) {
			f.Nodes[1].Config.Proxies = []Proxy{{Master: "m", Port: "6379", ListenError: "in use"}}
		}},
		{"proxy_exposes_redis", "node b", "lets remote clients into 127.0.0.1:6379", func(f *Facts) {
			f.Nodes[1].Config.Proxies = []Proxy{{Master: "m", Port: "6400", Exposes: "127.0.0.1:6379"}}
		}},
		{"proxy_exposes_redis", "node b", "standalone proxy p (h:1), which lets remote", func(f *Facts) {
			f.Nodes[1].StandaloneProxies = []StandaloneProxy{{Name: "p", Address: "h:1", Master: "m", Exposes: "r:1"}}
		}},
		{"proxy_names_hidden", "node b", "renamed commands of m: role, wait", func(f *Facts) {
			f.Nodes[1].StandaloneProxies = []StandaloneProxy{{Master: "m", HiddenCommands: []string{"role", "wait"}}}
		}},
		{"proxy_unknown", "node b", "a proxy on port 6379 for n", func(f *Facts) {
			f.Nodes[1].Config.Proxies = []Proxy{{Master: "n", Port: "6379", Unknown: true}}
		}},
		{"no_sentinel_port", "cluster", "look up 1 master: m", func(f *Facts) {
			f.Masters = []*raftfsm.Master{{Name: "m"}, {Name: "proxied"}, {Name: "watched"}}
			f.Nodes[0].Config.Proxies = []Proxy{{Master: "proxied"}}
			f.Nodes[1].MastersWithClients = []string{"watched"}
			for i := range f.Nodes {
				f.Nodes[i].ClientsKnown = true
			}
		}},
		{"config_not_applied", "node b", "on b, c is not in effect: quorum of m is 3 in the file", func(f *Facts) {
			edits := []EditedOption{{Master: "m", Name: "quorum", File: "3", Cluster: "2"}}
			f.Nodes[1].Config.EditedOptions, f.Nodes[2].Config.EditedOptions = edits, edits
		}},
		{"script_cannot_run", "node b", "cannot run notification-script /x of m", func(f *Facts) {
			f.Nodes[1].Config.ScriptFaults = []string{"cannot run notification-script /x of m: no such file"}
		}},
		{"clock_differs", "node b", "2s ahead of", func(f *Facts) {
			f.Nodes[1].Clock = Clock{2 * time.Second, 3 * time.Millisecond}
		}},
		{"clock_wrong", "node b", "1h0m0s behind", func(f *Facts) {
			f.Nodes[1].Clock = Clock{-time.Hour, 3 * time.Millisecond}
		}},
		{"port_unreachable", "node c", "raft port of node b at b:26579: refused", func(f *Facts) {
			f.Nodes[2].Ports[1].DialError = "refused"
		}},
		{"port_unreachable", "node c", "any node in zone east", func(f *Facts) {
			f.Nodes[0].Zone, f.Nodes[1].Zone, f.Nodes[2].Zone = "east", "east", "west"
			for i := range f.Nodes[2].Ports {
				f.Nodes[2].Ports[i].DialError = "timeout"
			}
		}},
		{"name_unresolved", "node c", "redis-7 of master m", func(f *Facts) {
			f.Nodes[2].Unresolved = []UnresolvedHost{{"redis-7", "m", "no such host"}}
		}},
		{"name_unresolved", "node c", "peer-7 in cluster-peers", func(f *Facts) {
			f.Nodes[2].Unresolved = []UnresolvedHost{{"peer-7", "", "no such host"}}
		}},
		{"misses_instance", "node c", "r2:6379 of master m is reachable from a, b, but not from this node: timeout", func(f *Facts) {
			f.Nodes[2].Unreached = []Unreached{{Master: "m", Addr: at("r2"), Reason: "timeout"}}
		}},
		{"misses_instance", "node c", "r0:6379 of master m and 6 other instances are reachable from other nodes", func(f *Facts) {
			for i := range 7 {
				f.Nodes[2].Unreached = append(f.Nodes[2].Unreached,
					Unreached{Master: "m", Addr: at(fmt.Sprint("r", i)), Reason: "timeout"})
			}
		}},
		{"dir_none", "node b", "no data directory", func(f *Facts) { f.Nodes[1].Disk = Disk{} }},
		{"dir_unknown", "node b", "gone", func(f *Facts) { f.Nodes[1].Disk = Disk{Dir: "/d", Unknown: "gone"} }},
		{"dir_memory", "node b", "in-memory", func(f *Facts) { f.Nodes[1].Disk.Memory = true }},
		{"disk_low", "node b", "100.0 MiB free", func(f *Facts) { f.Nodes[1].Disk.Free = 100 << 20 }},
		{"disk_full", "node b", "1.0 MiB free", func(f *Facts) { f.Nodes[1].Disk.Free = 1 << 20 }},
		{"inodes_low", "node b", "999 inodes", func(f *Facts) { f.Nodes[1].Disk.FreeInodes = 999 }},
		{"inodes_out", "node b", "0 inodes", func(f *Facts) { f.Nodes[1].Disk.FreeInodes = 0 }},
		{"fsync_slow", "node b", "50ms", func(f *Facts) { f.Nodes[1].Disk.FsyncP50 = 50 * time.Millisecond }},
		{"fsync_too_slow", "node b", "2s", func(f *Facts) { f.Nodes[1].Disk.FsyncP50 = 2 * time.Second }},

		{"quorum_all", "master m", "all voters", func(f *Facts) { f.Groups[0].Master.Options.Quorum = 3 }},
		{"masterauth_wrong", "master m", "r2:6379 has a masterauth that differs from the requirepass of master r1:6379", func(f *Facts) {
			for i := range f.Groups[0].Instances {
				in := &f.Groups[0].Instances[i]
				in.Requirepass, in.Masterauth, in.LinkDown = raftfsm.NewSecret("a"), raftfsm.NewSecret("a"), i == 1
			}
			f.Groups[0].Instances[1].Masterauth = raftfsm.NewSecret("b")
			// Its link is up, because the master's user has two passwords.
			f.Groups[0].Instances[2].Masterauth = raftfsm.NewSecret("c")
		}},
		{"replica_foreign", "master m", "r2:6379 is listed as a replica, but is a master", func(f *Facts) {
			f.Groups[0].Instances[1].Role = raftfsm.RoleMaster
		}},
		{"replica_foreign", "master m", "r3:6379 is ignored by the cluster: the master lists it", func(f *Facts) {
			f.Groups[0].Master.Instances[2].Maintenance = &raftfsm.Pause{Reason: "the master lists it"}
		}},
		{"address_reused", "master m", "r3:6379 is ignored by the cluster: a different Redis process", func(f *Facts) {
			in := &f.Groups[0].Master.Instances[2]
			in.Member, in.Replaced, in.Maintenance = true, true, &raftfsm.Pause{Reason: "a different Redis process"}
		}},
		{"replica_taken", "master m", "r3:6379 is ignored by the cluster: another cluster", func(f *Facts) {
			f.Groups[0].Master.Instances[2].Member = true
			f.Groups[0].Master.Instances[2].Maintenance = &raftfsm.Pause{Reason: "another cluster repoints it too"}
		}},
		{"instance_silent", "master m", "r3:6379 does not respond to node a: refused; it is reachable from b, c", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), ConnectError: "refused"}
		}},
		{"instance_silent", "master m", "r3:6379 does not respond to node a: refused", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), ConnectError: "refused"}
			for i := range f.Nodes {
				f.Nodes[i].Unreached = []Unreached{{Master: "m", Addr: at("r3"), Reason: "refused"}}
			}
		}},
		{"master_silent", "master m", "r1:6379 does not respond to node a: refused; it is reachable from b, c", func(f *Facts) {
			f.Groups[0].Instances[0] = Instance{Addr: at("r1"), ConnectError: "refused"}
		}},
		{"instance_silent_maintained", "master m", "r3:6379", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), ConnectError: "refused"}
			f.Groups[0].Master.Instances[2].Maintenance = &hour
		}},
		{"instance_unvisited", "master m", "r3:6379", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), Unvisited: true}
		}},
		{"instance_distant", "master m", "r3:6379 has a round trip of 420ms from node a", func(f *Facts) {
			g := f.Groups[0]
			g.Master.Options.DownAfter = 30 * time.Second
			g.Instances[1].RoundTrip, g.Instances[2].RoundTrip = 402*time.Millisecond, 420*time.Millisecond
		}},
		{"login_rejected", "master m", "WRONGPASS", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), AuthError: "WRONGPASS"}
			f.Nodes[2].Unreached = []Unreached{{Master: "m", Addr: at("r3"), Rejected: true}}
		}},
		{"tls_refused", "master m", "unknown authority", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{
				Addr: at("r3"), AuthError: "instance r3:6379: TLS handshake: tls: unknown authority", TLSFailed: true,
			}
			f.Nodes[2].Unreached = []Unreached{{Master: "m", Addr: at("r3"), Rejected: true}}
		}},
		{"not_redis", "master m", "r3:6379 is a Sentinel", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), Sentinel: true}
		}},
		{"command_denied", "master m", "r2:6379 does not allow sentineld to run CONFIG REWRITE", func(f *Facts) {
			f.Groups[0].Instances[1].Denied = []string{"config rewrite"}
		}},
		{"command_missing", "master m", "r2:6379 does not recognize the command REPLICAOF", func(f *Facts) {
			f.Groups[0].Instances[1].Missing = []string{"replicaof"}
		}},
		{"fence_denied", "master m", "r2:6379 does not allow sentineld to run CONFIG SET", func(f *Facts) {
			f.Groups[0].Master.Options.Fence = true
			f.Groups[0].Instances[1].Options = []string{"config set"}
		}},
		{"switchover_limited", "master m", "r2:6379 does not allow sentineld to run CLIENT LIST, CLIENT PAUSE", func(f *Facts) {
			f.Groups[0].Instances[1].Switchover = []string{"client list", "client pause"}
		}},
		{"lost_writes_denied", "master m", "r2:6379 does not allow sentineld to run PSYNC,", func(f *Facts) {
			f.Groups[0].Master.Options.KeepLostWrites = raftfsm.KeepLostWritesOn
			f.Groups[0].Instances[1].PSYNCRejected = true
		}},
		{"lost_writes_denied", "master m", "r2:6379 does not allow sentineld to run CONFIG SET,", func(f *Facts) {
			f.Groups[0].Master.Options.KeepLostWrites = raftfsm.KeepLostWritesOn
			for i := range f.Groups[0].Instances {
				f.Groups[0].Instances[i].Version = "6.0.16" // It cannot pause writes.
			}
			f.Groups[0].Instances[1].Options = []string{"config set"}
		}},
		{"rights_unknown", "master m", "LOADING", func(f *Facts) {
			f.Groups[0].Instances[1].RightsUnknown = "LOADING"
		}},
		{"node_certificate_ends", "cluster", "of node b expires on 2026-12-08 12:00 UTC", func(f *Facts) {
			f.Nodes[1].Config.CertificateExpiry = now.Add(10 * 24 * time.Hour)
		}},
		{"certificate_expires", "master m", "expires on 2026-12-08 12:00 UTC, in 10 days", func(f *Facts) {
			f.Groups[0].Instances[1].CertificateExpiry = now.Add(10 * 24 * time.Hour)
		}},
		{"certificate_expired", "master m", "expired on 2026-11-28 11:00 UTC", func(f *Facts) {
			f.Groups[0].Instances[1].CertificateExpiry = now.Add(-time.Hour)
		}},
		{"certificate_expired", "master m", "x509", func(f *Facts) {
			f.Groups[0].Instances[2] = Instance{Addr: at("r3"), ConnectError: "x509: expired", Expired: true}
		}},

		{"settings_unknown", "master m", "r2:6379 does not let sentineld read", func(f *Facts) {
			f.Groups[0].Instances[1].Settings, f.Groups[0].Instances[1].SettingsUnknown = map[string]string{}, "NOPERM"
		}},
		{"maxmemory_smaller", "master m", "r2:6379 has maxmemory 953.7 MiB, but the master has 0 (no limit)", func(f *Facts) {
			f.Groups[0].Instances[0].Settings["maxmemory"], f.Groups[0].Instances[2].Settings["maxmemory"] = "0", "0"
		}},
		{"maxmemory_smaller", "master m", "r3:6379 has maxmemory 1000 bytes", func(f *Facts) {
			f.Groups[0].Instances[2].Settings["maxmemory"] = "1000"
		}},
		{"maxmemory_differs", "master m", "r3:6379 has maxmemory 0 (no limit)", func(f *Facts) {
			f.Groups[0].Instances[2].Settings["maxmemory"] = "0"
		}},
		{"eviction_worse", "master m", "allkeys-lru, but the master has noeviction", func(f *Facts) {
			f.Groups[0].Instances[2].Settings["maxmemory-policy"] = "allkeys-lru"
		}},
		{"keyspace_events_missing", "master m", `r2:6379 has notify-keyspace-events "", but the master has "xE"`, func(f *Facts) {
			for i, v := range []string{"xE", "", "AKE"} {
				f.Groups[0].Instances[i].Settings["notify-keyspace-events"] = v
			}
		}},
		{"eviction_differs", "master m", "r2:6379 has maxmemory-policy allkeys-lru, but the master has allkeys-lfu", func(f *Facts) {
			for i, v := range []string{"allkeys-lfu", "allkeys-lru", "allkeys-lfu"} {
				f.Groups[0].Instances[i].Settings["maxmemory-policy"] = v
			}
		}},
		{"persistence_missing", "master m", `r3:6379 has appendonly no and save ""`, func(f *Facts) {
			f.Groups[0].Instances[2].Settings["appendonly"], f.Groups[0].Instances[2].Settings["save"] = "no", ""
		}},
		{"persistence_differs", "master m", `r3:6379 has appendonly no and save "3600 1"`, func(f *Facts) {
			f.Groups[0].Instances[2].Settings["appendonly"] = "no"
		}},
		{"save_rules_damaged", "master m", `r3:6379 has only the save rule "60 10000"`, func(f *Facts) {
			f.Groups[0].Instances[2].Settings["save"] = "60 10000"
		}},
		{"safe_restarts_missing", "master m", "are set up on r1:6379, r2:6379, r3:6379", func(f *Facts) {
			f.Groups[0].Master.Options.Quarantine = true
			for i := range f.Groups[0].Instances {
				f.Groups[0].Instances[i].Keys = 1
			}
		}},
		{"restart_unsafe", "master m", "r1:6379 has no persistence, and uses repl-diskless-sync no and repl-diskless-sync-delay 5", func(f *Facts) {
			for _, in := range f.Groups[0].Instances {
				in.Settings["appendonly"], in.Settings["save"] = "no", ""
				in.Settings["repl-diskless-sync"], in.Settings["repl-diskless-sync-delay"] = "no", "5"
			}
		}},
		{"restart_unsafe", "master m", "repl-diskless-sync-delay 5, but repl-diskless-sync-max-replicas 2 ends that delay early", func(f *Facts) {
			for _, in := range f.Groups[0].Instances {
				in.Settings["appendonly"], in.Settings["save"] = "no", ""
				in.Settings["repl-diskless-sync"], in.Settings["repl-diskless-sync-delay"] = "yes", "5"
				in.Settings["repl-diskless-sync-max-replicas"] = "2"
			}
		}},
		{"saving_fails", "master m", "r2:6379 cannot save its data", func(f *Facts) {
			f.Groups[0].Instances[1].RightsUnknown = "MISCONF Redis is configured to save"
		}},
		{"version_older", "master m", "r3:6379 runs Redis 6.2.14, but the master runs Redis 7.2.4", func(f *Facts) {
			f.Groups[0].Instances[2].Version = "6.2.14"
		}},
		{"version_mixed", "master m", "r3:6379 runs Redis 8.0.0-rc1", func(f *Facts) {
			f.Groups[0].Instances[2].Version = "8.0.0-rc1"
		}},
		{"version_mixed", "master m", "r3:6379 runs Redis 7.2.3", func(f *Facts) {
			f.Groups[0].Instances[2].Version = "7.2.3"
		}},
		{"replica_writable", "master m", "r3:6379 has replica-read-only no", func(f *Facts) {
			f.Groups[0].Instances[0].Settings["replica-read-only"] = "no" // irrelevant on a master
			f.Groups[0].Instances[2].Settings["replica-read-only"] = "no"
		}},
		{"min_replicas_unmet", "master m", "r1:6379 has min-replicas-to-write 3, but the group has only 2 other instances", func(f *Facts) {
			f.Groups[0].Instances[0].Settings["min-replicas-to-write"] = "3"
		}},
		{"min_replicas_unmet", "master m", "it has 1 replica in sync, fewer than min-replicas-to-write requires (2)", func(f *Facts) {
			f.Groups[0].Instances[0].Settings["min-replicas-to-write"] = "2"
			f.Groups[0].Instances[0].LimitsWrites, f.Groups[0].Instances[0].GoodReplicas = true, 1
		}},
		{"min_replicas_after_failover", "master m", "r3:6379 has min-replicas-to-write 2", func(f *Facts) {
			f.Groups[0].Instances[1].Settings["min-replicas-to-write"] = "1"
			f.Groups[0].Instances[2].Settings["min-replicas-to-write"] = "2"
		}},
		{"sentinels_active", "master m", "this group: 10.0.0.8:26379", func(f *Facts) {
			f.Groups[0].Master.Instances[1].Member, f.Groups[0].Instances[1].Sentinels = true,
				[]Sentinel{{Description: "10.0.0.8:26379"}}
		}},
		{"replica_written", "master m", "clients are writing to it: a (SET), b (SET), c (SET) and 1 more", func(f *Facts) {
			in := &f.Groups[0].Instances[1]
			in.Settings["replica-read-only"] = "no"
			for _, client := range []string{"a", "b", "c", "d"} {
				in.Writers = append(in.Writers, Call{Command: "SET", Client: client})
			}
		}},
		{"replica_written", "master m", "2 keys more than the master", func(f *Facts) {
			f.Groups[0].Instances[1].Settings["replica-read-only"], f.Groups[0].Instances[1].Keys = "no", 2
		}},
		// The master has just deleted the keys.
		{"replica_writable", "master m", "replica-read-only no", func(f *Facts) {
			f.Groups[0].Instances[1].Settings["replica-read-only"], f.Groups[0].Instances[1].Keys, f.Groups[0].Instances[0].Offset = "no", 2, 50
		}},
		{"master_smaller", "master m", "maxmemory 1000 bytes (policy noeviction) and evicted 0 keys; the former master r2:6379", func(f *Facts) {
			g := &f.Groups[0]
			g.Master.History = []*raftfsm.Failover{{Switched: true, From: at("r2")}}
			g.Instances[0].Settings["maxmemory"], g.Instances[0].OutOfMemory = "1000", true
		}},
		// The master has evicted keys, but its limit has been raised since.
		{"maxmemory_differs", "master m", "but the master has 1000 bytes", func(f *Facts) {
			g := &f.Groups[0]
			g.Master.History = []*raftfsm.Failover{{Switched: true, From: at("r2")}}
			g.Instances[0].Settings["maxmemory"], g.Instances[0].InfoValues = "1000",
				map[string]int64{"used_memory": 10, "evicted_keys": 7}
		}},
		{"master_full", "master m", "r1:6379 has reached maxmemory", func(f *Facts) {
			f.Groups[0].Instances[0].OutOfMemory = true
		}},
		// it was made read-only too early
		{"replica_written", "master m", "1 key more", func(f *Facts) { f.Groups[0].Instances[1].Keys = 1 }},
		{"failovers_repeat", "master m", `3 automatic failovers within 40s. Redis accepted connections but did not respond. Slowest commands in SLOWLOG: EVAL "k" from client c took 9s, KEYS from client d took 3s`, func(f *Facts) {
			f.Groups[0].Master.History = threeRecentFailovers()
			f.Groups[0].Instances[1].Slow = []Call{
				{"KEYS", "", "d", 3 * time.Second, now},
				{"EVAL", `"k"`, "c", 9 * time.Second, now},
				{"SORT", "", "e", time.Minute, now.Add(-2 * RepeatWindow)},
			}
		}},
		{"copies_repeat", "master m", "4 full resyncs since 2026-11-28 11:56:00 UTC, but replication is still down on r2:6379; each attempt takes 1m0s, and the repl-timeout of r1:6379 is 1m0s", func(f *Facts) {
			g := &f.Groups[0]
			g.Resyncs, g.Instances[1].LinkDown = ResyncCounter{Since: now.Add(-4 * time.Minute), First: 2, Last: 6},
				true
			g.Instances[0].Settings["repl-timeout"], g.Instances[0].Settings["client-output-buffer-limit"] = "60",
				"normal 0 0 0 slave 2000 1000 60"
		}},
		{"copies_repeat", "master m", "each attempt takes 15s, and the repl-timeout of r2:6379 is 10s", func(f *Facts) {
			g := &f.Groups[0]
			g.Resyncs, g.Instances[1].LinkDown = ResyncCounter{Since: now.Add(-time.Minute), First: 2, Last: 6}, true
			g.Instances[0].Settings["repl-timeout"], g.Instances[1].Settings["repl-timeout"] = "60", "10"
			g.Instances[0].Settings["client-output-buffer-limit"] = "normal 0 0 0 slave 2000 1000 60"
		}},
		{"copies_repeat", "master m", "sentineld is not allowed to read the master's limits", func(f *Facts) {
			g := &f.Groups[0]
			g.Resyncs, g.Instances[1].LinkDown = ResyncCounter{Since: now.Add(-time.Minute), First: 2, Last: 6}, true
		}},
		{"masterauth_missing", "master m", "r1:6379 has no masterauth", func(f *Facts) {
			f.Groups[0].Instances[0].Settings["masterauth"] = ""
		}},
	} {
		covered[c.code] = true
		f := healthyFacts()
		c.change(&f)
		var codes []string
		hit := false
		for _, x := range Diagnose(f).Findings {
			if x.Severity == OK {
				continue
			}
			codes = append(codes, x.Code)
			if x.Code != c.code {
				continue
			}
			entry := Catalogue[x.Code]
			hit = hit || x.Subject.String() == c.subject && strings.Contains(x.What, c.what)
			if entry.Severity == 0 || x.Severity != entry.Severity || x.Why != entry.Why || x.Advice == "" ||
				strings.ContainsAny(x.Advice, "{}") {
				t.Errorf("%s: got %+v; want severity %v, because %q, and advice without placeholders", c.code, x,
					entry.Severity, entry.Why)
			}
			if !hit {
				t.Errorf("%s: got for %s: %s; want it to contain %q", c.code, x.Subject, x.What, c.what)
			}
		}
		if !hit || slices.ContainsFunc(codes, func(s string) bool { return s != c.code }) {
			t.Errorf("%s, %q: got %v; want only %s", c.code, c.what, codes, c.code)
		}
	}
	for _, c := range slices.Concat(masterCases(), memberCases(), syncCases(), zoneCases(), integrityCases()) {
		for _, x := range c.found {
			covered[x.Code] = true
		}
	}
	for _, x := range slices.Concat(
		userReplicationFindings(), reinstatedUserFindings("a", 0), missingUserFindings(func(*Group) {}),
		stallFindings(func(*Group) {}), harmFindings(harmCases["HarmDatabases"].change, func(*raftfsm.Master) {}),
		CheckGroups(withSentinel(Sentinel{Addr: sentinelPortOfB})),
		CheckLogins("a", LoginFacts{Refused: []RefusedHost{{Count: minRefusals}}}),
		serviceFindings(), CheckNodes(losing(2, "ac")), defaultUserFindings(t, "user default on >p &* +@all"),
		overdueBackupFindings(t, 49*time.Hour), rotationFindings(t),
	) {
		covered[x.Code] = true
	}
	for _, c := range clientCases() {
		covered[c.code] = true
	}
	for code := range Catalogue {
		if !covered[code] {
			t.Errorf("no test case produces %s", code)
		}
	}
}

func TestSentinelRemoveCommandHasConnectionFlags(t *testing.T) {
	f := healthyFacts()
	in := &f.Groups[0].Instances[0]
	in.Sentinels, in.CertificateExpiry = []Sentinel{{Master: "old", Addr: at("s")}}, now.AddDate(1, 0, 0)
	found := CheckGroups(f)
	got := found[slices.IndexFunc(found, func(x Finding) bool { return x.Code == "sentinels_active" })].Commands
	const cli = "redis-cli -h s -p 6379 --tls"
	want := cli + " $(" + cli + " PING 2>&1 | grep -q NOAUTH && echo --askpass) SENTINEL REMOVE old"
	if !slices.Equal(got, []string{want}) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A check that had no facts to evaluate does not count as passed.
func TestCheckWithoutFactsDoesNotPass(t *testing.T) {
	f := healthyFacts()
	for i := range f.Groups[0].Instances {
		f.Groups[0].Instances[i] = Instance{Addr: f.Groups[0].Instances[i].Addr, ConnectError: "refused"}
	}
	f.Nodes[1] = Node{ID: "b", Fault: connfault.Fault{Text: "refused"}}
	for _, x := range Diagnose(f).Findings {
		if x.Severity == OK &&
			(x.Subject.Node == "b" || slices.Contains([]string{"commands", "settings", "replicas", "tls"}, x.Code)) {
			t.Errorf("got %s of %s passed (%s), want it not passed", x.Code, x.Subject, x.What)
		}
	}
}
