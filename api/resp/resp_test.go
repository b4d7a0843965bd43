package resp

import (
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api"
	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/detector"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

// TestSentinelCommandRepliesAndArgumentErrors checks the exact replies to a sequence of commands.
func TestSentinelCommandRepliesAndArgumentErrors(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	for _, step := range []struct{ command, want string }{
		{"PING", "+PONG"},
		{"ping hello", "hello"},
		{"PING a b", "-ERR wrong number of arguments for 'ping' command"},
		{"GET x", "-ERR unknown command 'GET', with args beginning with: 'x' "},
		{"SENTINEL", "-ERR wrong number of arguments for 'sentinel' command"},
		{"SENTINEL foo", "-ERR unknown subcommand 'foo'. Try SENTINEL HELP."},
		{"SENTINEL SET m", "-ERR wrong number of arguments for 'sentinel|set' command"},
		{"SENTINEL master", "-ERR wrong number of arguments for 'sentinel|master' command"},
		{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "null"},
		{"SENTINEL MASTER m", "-ERR No such master with that name"},
		{"SENTINEL MASTERS", "[]"},
		{"SENTINEL REPLICAS m", "-ERR No such master with that name"},
		{"SENTINEL REMOVE m", "-ERR No such master with that name"},
		{"SENTINEL CKQUORUM m", "-ERR No such master with that name"},
		{"SENTINEL SET m quorum 1", "-ERR No such master with that name"},
		{"SENTINEL MYID", "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8"},
		{"SENTINEL MONITOR m 10.0.0.1 6379 x", "-ERR Invalid quorum"},
		{"SENTINEL MONITOR m 10.0.0.1 x 0", "-ERR Invalid port"},
		{"SENTINEL MONITOR m 10.0.0.1 6379 0", "-ERR Quorum must be 1 or greater."},
		{"SENTINEL MONITOR m 10.0.0.1 6379 99999999999", "-ERR Invalid quorum"},
		{"SENTINEL MONITOR m not_a/host 6379 2", "-ERR Invalid IP address or hostname specified"},
		{"SENTINEL MONITOR m 0.0.0.0 6379 2", "-ERR Invalid IP address or hostname specified"},
		{"SENTINEL MONITOR m 300.1.1.1 6379 2", "-ERR Invalid IP address or hostname specified"},
		{"SENTINEL MONITOR m redis.nowhere 6379 2", "-ERR Invalid IP address or hostname specified"},
		{"SENTINEL MONITOR m 10.0.0.1 65536 2", "-ERR Invalid port number."},
		{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"},
		{"SENTINEL MONITOR m 10.0.0.1 6379 2", "+OK"},
		{"SENTINEL MONITOR m 10.0.0.1 6379 3", "-ERR Duplicate master name."},
		{
			"SENTINEL MONITOR m 10.0.0.2 6379 2",
			"-ERR Duplicate master name. It is monitored at 10.0.0.1:6379. To monitor 10.0.0.2:6379 instead, run SENTINEL REMOVE m first",
		},
		{"SENTINEL get-master-addr-by-name m", "[10.0.0.1 6379]"},
		{"SENTINEL GET-PRIMARY-ADDR-BY-NAME m", "[10.0.0.1 6379]"},
		{"SENTINEL SET m down-after-milliseconds 1000 parallel-syncs 2", "+OK"},
		{"SENTINEL SET m quorum 1 nosuch 2", "-ERR Unknown option or number of arguments for SENTINEL SET 'nosuch'"},
		{
			"SENTINEL SET m quorum 1 failover-timeout",
			"-ERR Unknown option or number of arguments for SENTINEL SET 'failover-timeout'",
		},
		{"SENTINEL SET m quorum 1 parallel-syncs 0", "-ERR Invalid argument '0' for SENTINEL SET 'parallel-syncs'"},
		{"SENTINEL SET m quorum x", "-ERR Invalid argument 'x' for SENTINEL SET 'quorum'"},
		{
			"SENTINEL SET m former-auth-pass x",
			"-ERR Unknown option or number of arguments for SENTINEL SET 'former-auth-pass'",
		},
		{"SENTINEL SET m notification-script /bin/true", "-" + string(errScripts)},
		{"SENTINEL SET m rename-command CONFIG abc rename-command SLAVEOF def", "+OK"},
		{"SENTINEL SET m rename-command CONFIG CONFIG", "+OK"},
		{"SENTINEL SET m auth-pass p\xe9ss", "+OK"},
		{"SENTINEL CKQUORUM m", "+OK 3 usable Sentinels. Quorum and failover authorization can be reached"},
		{"SENTINEL REMOVE m", "+OK"},
		{"SENTINEL REMOVE m", "-ERR No such master with that name"},
	} {
		if got := c.do(strings.Fields(step.command)...); got != step.want {
			t.Errorf("%s:\n got %s\nwant %s", step.command, got, step.want)
		}
		if m, ok := r.node.State().Master("m"); ok && m.Options.Quorum != 2 {
			t.Fatalf("%s: changed the quorum, want all options changed or none", step.command)
		}
		if m, ok := r.node.State().Master("m"); ok && step.command == "SENTINEL SET m rename-command CONFIG CONFIG" {
			if len(m.Options.RenameCommand) != 1 || m.Options.RenameCommand["slaveof"] != "def" {
				t.Errorf("renamed commands %v; want only slaveof", m.Options.RenameCommand)
			}
		}
	}
	for _, args := range [][]string{
		{"SENTINEL", "MONITOR", "m\nx", "10.0.0.1", "6379", "2"}, {"SENTINEL", "SET", "m", "auth-pass", "geheim\nx"},
	} {
		want := "-ERR Invalid argument at index "
		if got := c.do(args...); !strings.HasPrefix(got, want) ||
			!strings.HasSuffix(got, ": control characters are not allowed") {
			t.Errorf("got %v; want a reply that starts with %q and ends with %q",
				got, want, ": control characters are not allowed")
		}
	}
}

// TestErrorReplyOmitsTheForceHint checks that an error does not mention force, which the protocol
// does not have.
func TestErrorReplyOmitsTheForceHint(t *testing.T) {
	refusal := &apierror.Error{Code: codes.FailedPrecondition, Text: "10.0.0.1:6379 is a replica"}
	want := errorReply("ERR 10.0.0.1:6379 is a replica: nothing was changed")
	if got := apiErrorReply(refusal.AsRefusal(apierror.ForceHint)); got != want {
		t.Errorf("got %q; want %q", got, want)
	}
}

// TestErrorReplyOmitsTheHintOfAGRPCStatus checks that an error that passed through a gRPC status
// loses its hint, however the hint is worded.
func TestErrorReplyOmitsTheHintOfAGRPCStatus(t *testing.T) {
	const want = "authentication failed on 10.0.0.1:6379 (WRONGPASS): nothing was changed"
	sent := &apierror.Error{
		Code: codes.FailedPrecondition, Text: want + " (a hint in other words)",
		Meta: map[string]string{"message_without_hint": want},
	}
	received := sent.GRPCStatus().Err()
	if got := apierror.MessageWithoutHint(received); got != want {
		t.Errorf("got message %q; want %q", got, want)
	}
	if got := apiErrorReply(received); got != errorReply("ERR "+want) {
		t.Errorf("got reply %q; want %q", got, "ERR "+want)
	}
}

func TestReplicaWithAWildcardAddressIsNotListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, fakeFleet{})
		c := r.client(t)
		c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
		m, _ := r.node.State().Master("m")
		r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
			Master: "m", Generation: m.Generation,
			Instances: []*raftlogv1.InstanceFacts{
				{Address: &raftlogv1.Address{Host: "0.0.0.0", Port: 6380}, RunId: "wildcard"},
				{Address: &raftlogv1.Address{Host: "10.0.0.2", Port: 6379}, RunId: "usable"},
			},
		}}})
		got := c.do("SENTINEL", "REPLICAS", "m")
		if strings.Contains(got, "wildcard") || !strings.Contains(got, "usable") {
			t.Errorf("got %s; want only the usable replica", got)
		}
	})
}

// TestSentinelMasterAndReplicasReplyFields checks the exact reply about a master, when healthy and
// during a failover.
func TestSentinelMasterAndReplicasReplyFields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		healthy := api.Observation{
			Connected: true, LastReply: now.Add(-5 * time.Millisecond), LastAnyReply: now.Add(-4 * time.Millisecond),
			InfoAt: now.Add(-70 * time.Millisecond), RoleSince: now.Add(-9 * time.Second),
			Info: &detector.Info{Role: raftfsm.RoleMaster},
		}
		fleet := fakeFleet{"10.0.0.1:6379": healthy, "10.0.0.2:6379": {
			Connected: true, InfoAt: now, Info: &detector.Info{
				Role: raftfsm.RoleReplica, MasterHost: "10.0.0.1", MasterPort: 6379,
				MasterLinkDown: 3 * time.Second, Priority: 100, Offset: 42,
			},
		}, "10.0.0.3:6379": {Info: &detector.Info{Role: raftfsm.RoleReplica, Unannounced: true}}}
		r := newHarness(t, fleet)
		c := r.client(t)
		c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
		for _, host := range []string{"10.0.0.2", "10.0.0.3"} {
			m, _ := r.node.State().Master("m")
			r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_StateFacts{StateFacts: &raftlogv1.StateFacts{
				Master: "m", Generation: m.Generation,
				Instances: []*raftlogv1.InstanceFacts{
					{Address: &raftlogv1.Address{Host: host, Port: 6379}, RunId: "r-" + host},
				},
			}}})
		}
		const tail = "down-after-milliseconds 30000 info-refresh 70 role-reported master role-reported-time 9000 " +
			"config-epoch 0 num-slaves 2 num-other-sentinels 2 quorum 2 failover-timeout 180000 parallel-syncs 1]"
		want := "[name m ip 10.0.0.1 port 6379 runid  flags master link-pending-commands 0 link-refcount 1 " +
			"last-ping-sent 0 last-ok-ping-reply 5 last-ping-reply 4 " + tail
		if got := c.do("SENTINEL", "MASTER", "m"); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
		if got := c.do("SENTINEL", "MASTERS"); got != "["+want+"]" {
			t.Errorf("got %v; want %v", got, "["+want+"]")
		}
		// The third asks not to be announced.
		want = "[[name 10.0.0.2:6379 ip 10.0.0.2 port 6379 runid r-10.0.0.2 flags slave link-pending-commands 0 link-refcount 1 " +
			"last-ping-sent 0 last-ok-ping-reply 0 last-ping-reply 0 down-after-milliseconds 30000 info-refresh 0 role-reported slave " +
			"role-reported-time 0 master-link-down-time 3000 master-link-status err master-host 10.0.0.1 master-port 6379 " +
			"slave-priority 100 slave-repl-offset 42 replica-announced 1]]"
		if got := c.do("SENTINEL", "SLAVES", "m"); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
		healthy.Down, healthy.Cause, healthy.Connected, healthy.DownSince = true, raftfsm.CauseRefused, false,
			now.Add(-time.Second)
		healthy.LastPingSent = now.Add(-2 * time.Second)
		fleet["10.0.0.1:6379"] = healthy
		m, _ := r.node.State().Master("m")
		r.node.MustCommit(t,
			&raftlogv1.Command{Op: &raftlogv1.Command_BeginFailover{BeginFailover: &raftlogv1.BeginFailover{
				Master: "m", Generation: m.Generation, OperationId: "op", Kind: raftfsm.KindForced,
				From:      m.Address.Proto(),
				Candidate: &raftlogv1.Address{Host: "10.0.0.2", Port: 6379},
			}}})
		want = "[name m ip 10.0.0.1 port 6379 runid  flags s_down,master,disconnected,failover_in_progress,force_failover " +
			"link-pending-commands 1 link-refcount 1 failover-state wait_promotion last-ping-sent 2000 last-ok-ping-reply 5 " +
			"last-ping-reply 4 s-down-time 1000 " + tail
		if got := c.do("SENTINEL", "MASTER", "m"); got != want {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	})
}

func TestInfoReturnsRequestedSections(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
	want := "# Sentinel\r\nsentinel_masters:1\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\nsentinel_total_tilt:0\r\n" +
		"sentinel_running_scripts:1\r\nsentinel_scripts_queue_length:2\r\nsentinel_simulate_failure_flags:0\r\n" +
		"master0:name=m,status=ok,address=10.0.0.1:6379,slaves=0,sentinels=3\r\n"
	if got := c.do("INFO", "sentinel"); got != want {
		t.Errorf("got %q; want %v", got, want)
	}
	want = "# Raft\r\nraft_state:leader\r\nraft_leader:a-1\r\nraft_term:3\r\nraft_commit_index:9\r\nraft_applied_index:9\r\n" +
		"raft_last_contact_ms:0\r\nraft_peers:3\r\nraft_cluster_id:c1\r\nraft_lookup_error:\r\n"
	if got := c.do("info", "RAFT"); got != want {
		t.Errorf("got %q; want %v", got, want)
	}
	all := c.do("INFO")
	for _, s := range []string{
		"# Server\r\n", "redis_mode:sentinel\r\n", "\r\n\r\n# Sentinel\r\n", "\r\n\r\n# Raft\r\n",
	} {
		if !strings.Contains(all, s) {
			t.Errorf("INFO does not contain %q", s)
		}
	}
	if got := c.do("INFO", "keyspace"); got != "" {
		t.Errorf("unknown section: got %q; want an empty reply", got)
	}
	r.node.Set(func(b *fakenode.Behavior) { b.LocalErr = errLoading })
	if got := c.do("INFO"); strings.Contains(got, "# Sentinel") || !strings.Contains(got, "# Raft") {
		t.Errorf("while loading: got %q; want a Raft section and no Sentinel section", got)
	}
}

// TestLoadingAndRemovedNodesRejectLookups checks that such nodes close the connection of a client that looks
// for the master, and give the reason in the other replies.
func TestLoadingAndRemovedNodesRejectLookups(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
	for _, err := range []error{errLoading, errRemoved} {
		r.node.Set(func(b *fakenode.Behavior) { b.LocalErr = err })
		for _, command := range []string{
			"GET-MASTER-ADDR-BY-NAME m", "GET-PRIMARY-ADDR-BY-NAME m", "REPLICAS m", "SLAVES m", "SENTINELS m",
		} {
			r.client(t).converse(step{"SENTINEL " + command, "EOF"})
		}
		for _, command := range []string{"MASTER m", "MASTERS", "CKQUORUM m", "SET m quorum 1"} {
			c.converse(step{"SENTINEL " + command, "-LOADING " + err.Error() + "; try another node"})
		}
		c.converse(step{"PING", "+PONG"}, step{"INFO raft", "…raft_lookup_error:" + err.Error() + "\r\n"})
	}
}

func TestRemovedNodeDisconnectsSubscribers(t *testing.T) {
	removed := make(chan struct{})
	c := newHarness(t, nil, func(o *Options) { o.Removed = removed }).client(t)
	c.converse(step{"SUBSCRIBE +switch-master", "[subscribe +switch-master :1]"})
	close(removed)
	if got := c.read(); got != "EOF" {
		t.Errorf("got %s; want EOF", got)
	}
}

// TestCkquorumOfAPausedMaster checks that CKQUORUM returns OK only if the master would be replaced
// if it died now.
func TestCkquorumOfAPausedMaster(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
	r.node.MustCommit(t, &raftlogv1.Command{
		Op: &raftlogv1.Command_Pause{Pause: &raftlogv1.Pause{Name: "m", Reason: "disks"}},
	})
	if got := c.do("SENTINEL", "CKQUORUM",
		"m"); got != "-NOQUORUM 3 usable Sentinels. No failover could succeed now: the master is paused: disks" {
		t.Errorf(
			"got %v; want -NOQUORUM 3 usable Sentinels. No failover could succeed now: the master is paused: disks",
			got,
		)
	}
}

// TestWithoutQuorumChangesFailAndLookupsWork checks that a change gets a reply within 1.5 s, which
// says that nothing changed only if that is certain. Lookups keep working.
func TestWithoutQuorumChangesFailAndLookupsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		c := r.client(t)
		c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = true })
		began := time.Now()
		if got := c.do("SENTINEL", "REMOVE", "m"); !strings.HasPrefix(got, "-NOQUORUM ") ||
			!strings.HasSuffix(got, "nothing was changed") {
			t.Errorf(
				"got %v; want a reply that starts with %q and ends with %q",
				got,
				"-NOQUORUM ",
				"nothing was changed",
			)
		}
		if took := time.Since(began); took > changeTimeout {
			t.Errorf("took %v; want at most %v", took, changeTimeout)
		}
		if got := c.do("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m"); got != "[10.0.0.1 6379]" {
			t.Errorf("got %v; want [10.0.0.1 6379]", got)
		}
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.LeaderID, b.Status.Role, b.Status.Heard = "", "follower", nil
		})
		if got := c.do("SENTINEL", "CKQUORUM", "m"); !strings.HasPrefix(got, "-NOQUORUM 1 usable Sentinels. ") {
			t.Errorf("got %v; want it to start with %q", got, "-NOQUORUM 1 usable Sentinels. ")
		}
		r.node.Set(func(b *fakenode.Behavior) { b.BlockReads = false })
		r.node.Set(func(b *fakenode.Behavior) { b.ProposeErr = errUnknown })
		if got := c.do("SENTINEL", "REMOVE", "m"); !strings.HasPrefix(got, "-UNKNOWN outcome, ask again") {
			t.Errorf("got %v; want it to start with %q", got, "-UNKNOWN outcome, ask again")
		}
	})
}

// TestCkquorumWaitsForAnElection checks that a short change of leader does not alarm a monitoring system.
func TestCkquorumWaitsForAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newHarness(t, nil)
		c := r.client(t)
		c.do("SENTINEL", "MONITOR", "m", "10.0.0.1", "6379", "2")
		elected := r.node.Status()
		r.node.Set(func(b *fakenode.Behavior) {
			b.Status.LeaderID, b.Status.Role, b.Status.Heard = "", "candidate", nil
		})
		time.AfterFunc(50*time.Millisecond, func() {
			r.node.Set(func(b *fakenode.Behavior) { b.Status = elected })
		})
		if got := c.do("SENTINEL", "CKQUORUM", "m"); !strings.HasPrefix(got, "+OK 3 usable Sentinels. ") {
			t.Errorf("got %v; want it to start with %q", got, "+OK 3 usable Sentinels. ")
		}
	})
}

func TestInlinePipeliningAndQuit(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	c.write(
		"\r\nPING\r\nsentinel monitor m '10.0.0.1' \"6379\" 2\nSENTINEL get-master-addr-by-name m\r\n*0\r\n*1\r\n$4\r\nPING\r\nQUIT\r\n",
	)
	for _, want := range []string{"+PONG", "+OK", "[10.0.0.1 6379]", "+PONG", "+OK", io.EOF.Error()} {
		if got := c.read(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestIncompleteCommandDoesNotDelayEarlierReplies checks that the commands before an incomplete one
// get their replies.
func TestIncompleteCommandDoesNotDelayEarlierReplies(t *testing.T) {
	c := newHarness(t, nil).client(t)
	c.write("PING\r\nPI")
	if got := c.read(); got != "+PONG" {
		t.Fatalf("got %q; want +PONG", got)
	}
	c.write("NG\r\n")
	if got := c.read(); got != "+PONG" {
		t.Errorf("the other half: got %q; want +PONG", got)
	}
}

// TestMalformedFrameClosesOnlyItsOwnConnection checks that earlier commands get their replies,
// followed by an error.
func TestMalformedFrameClosesOnlyItsOwnConnection(t *testing.T) {
	r := newHarness(t, nil)
	other := r.client(t)
	for raw, want := range map[string]string{
		"*x\r\n":                                 "-ERR Protocol error: invalid multibulk length",
		"*2147483648\r\n":                        "-ERR Protocol error: invalid multibulk length",
		"*+1\r\n":                                "-ERR Protocol error: invalid multibulk length",
		"*01\r\n":                                "-ERR Protocol error: invalid multibulk length",
		"*1\n$4\nPING\r\n":                       "-ERR Protocol error: invalid multibulk length",
		"*" + strings.Repeat("1", 100) + "\r\n":  "-ERR Protocol error: invalid multibulk length",
		"*" + strings.Repeat("1", maxLine):       "-ERR Protocol error: too big mbulk count string",
		"*1\r\n$" + strings.Repeat("1", maxLine): "-ERR Protocol error: too big bulk count string",
		"*1\r\n:1\r\n":                           "-ERR Protocol error: expected '$', got ':'",
		"*1\r\n\r\n":                             "-ERR Protocol error: expected '$', got ' '",
		"*1\r\n$-1\r\n":                          "-ERR Protocol error: invalid bulk length",
		"*1\r\n$99999999999999999999\r\n":        "-ERR Protocol error: invalid bulk length",
		"*1\r\n$600000000\r\n":                   "-ERR Protocol error: invalid bulk length",
		"*1\r\n$1048577\r\n":                     "-ERR Protocol error: too big request",
		"*200000\r\n" + strings.Repeat("$0\r\n\r\n", 70_000): "-ERR Protocol error: too big request",
		"PING \"x\r\n":                          "-ERR Protocol error: unbalanced quotes in request",
		strings.Repeat("x", maxLine+1) + "\r\n": "-ERR Protocol error: too big inline request",
	} {
		c := r.client(t)
		go func() { _, _ = io.WriteString(c.conn, "PING\r\n"+raw) }()
		if got := c.read(); got != "+PONG" {
			t.Errorf("got %.20q: before it: %q; want +PONG", raw, got)
		}
		if got := c.read(); got != want {
			t.Errorf("%.20q: %q, want %q", raw, got, want)
		}
		if got := c.read(); got != io.EOF.Error() && !strings.Contains(got, "closed") {
			t.Errorf("%.20q: got %q, want the connection closed", raw, got)
		}
	}
	if got := other.do("PING"); got != "+PONG" {
		t.Errorf("another connection: got %q; want +PONG", got)
	}
}

// TestLargeCommandsAreAcceptedAndValidated checks that commands are accepted up to the size limit, and
// validated as usual.
func TestLargeCommandsAreAcceptedAndValidated(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	words := func(first string, n int) string {
		return string(fields(append([]string{first}, slices.Repeat([]string{"x"}, n)...)).append(nil, 2))
	}
	large := strings.Repeat("x", 1<<20-64)
	for _, v := range []struct{ sent, want string }{
		{words("PING", 50_000), "-ERR wrong number of arguments for 'ping' command"},
		// Redis cuts within a character
		{
			strings.Repeat("€", 50) + "\r\n",
			"-ERR unknown command '" + strings.Repeat("€", 42) + "\xe2\x82', with args beginning with: ",
		},
		{words("GET", 1025), "-ERR unknown command 'GET', with args beginning with: " + strings.Repeat("'x' ", 32)},
		{
			string(fields(append([]string{"COMMAND", "DOCS"}, slices.Repeat([]string{"sentinel"}, 1025)...)).append(nil,
				2)), "-" + string(errTooManyNames),
		},
		{
			string(fields(append([]string{"COMMAND", "INFO"}, slices.Repeat([]string{"sentinel"}, 1025)...)).append(nil,
				2)), "-" + string(errTooManyNames),
		},
		{"PING " + strings.Repeat("x ", 3000) + "\r\n", "-ERR wrong number of arguments for 'ping' command"},
		{string(fields([]string{"PING", large}).append(nil, 2)), large},
		{"*1\r\n$4\r\nPINGxx", "+PONG"}, // Redis does not check the line ending
		{"*-1\r\n*0\r\n\r\nPING\r\n", "+PONG"},
	} {
		go func() { _, _ = io.WriteString(c.conn, v.sent) }()
		if got := c.read(); got != v.want {
			t.Errorf("%.30q: got %.100q; want %v", v.sent, got, v.want)
		}
	}
	// There is no reply while the rest may still come.
	c.write("*99999999\r\n")
	c.conn.Close()
	if got := r.client(t).do("PING"); got != "+PONG" {
		t.Errorf("got %v; want +PONG", got)
	}
}

// TestALargeCommandLeavesNoLargeBuffer checks that the buffer shrinks even if the connection is
// never idle.
func TestALargeCommandLeavesNoLargeBuffer(t *testing.T) {
	c := &conn{in: make([]byte, 0, 1<<20)}
	c.in = append(c.in, "*1\r\n"...)
	if c.keepUnparsed(c.in[1:]); string(c.in) != "1\r\n" || cap(c.in) != bufferSize {
		t.Errorf("got %q in a buffer of %d bytes, want a small one", c.in, cap(c.in))
	}
	c.in = append(c.in, make([]byte, 2*bufferSize)...)
	if c.keepUnparsed(c.in[1:]); string(c.in[:2]) != "\r\n" || len(c.in) != 2*bufferSize+2 {
		t.Errorf("the buffer has %d bytes, want a small one", len(c.in))
	}
}

// TestProtectedMode checks that clients on other machines get an error with the reason.
func TestProtectedMode(t *testing.T) {
	s := &Server{
		o: Options{Protected: true, Access: access.New(slog.New(slog.DiscardHandler))}, conns: map[int64]*conn{},
	}
	for ip, allowed := range map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": false} {
		ours, theirs := net.Pipe()
		answer := make(chan string, 1)
		go func() {
			b, _ := io.ReadAll(theirs)
			answer <- string(b)
		}()
		kept := s.accept(t.Context(), from{ours, &net.TCPAddr{IP: net.ParseIP(ip)}}) != nil
		s.writers.Wait()
		_ = ours.Close()
		if got := <-answer; kept != allowed || strings.HasPrefix(got, "-DENIED ") == allowed {
			t.Errorf("got %s: kept %v, answer %q; want %v", ip, kept, got, allowed)
		}
	}
}

type from struct {
	net.Conn
	addr net.Addr
}

func (f from) RemoteAddr() net.Addr { return f.addr }

// TestMonitorAcceptsHostNamesWithResolveHostnames checks that MONITOR accepts host names if
// resolve-hostnames is yes, except those that do not exist.
func TestMonitorAcceptsHostNamesWithResolveHostnames(t *testing.T) {
	r := newHarness(t, nil)
	c := r.client(t)
	c.converse(
		step{"SENTINEL MONITOR m redis.example 6379 2", "-" + string(errHost)},
		step{"SENTINEL CONFIG GET resolve-hostnames", "[resolve-hostnames no]"},
		step{
			"SENTINEL CONFIG SET resolve-hostnames maybe",
			"-ERR Invalid value 'maybe' to SENTINEL CONFIG SET 'resolve-hostnames'",
		},
		step{"SENTINEL CONFIG SET resolve-hostnames yes", "+OK"},
		step{"SENTINEL CONFIG GET *-hostnames", "[resolve-hostnames yes announce-hostnames no]"},
		step{"SENTINEL MONITOR m redis.nowhere 6379 2", "-" + string(errHost)},
		step{"SENTINEL MONITOR m redis.slow 6379 2", "+OK"},
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[redis.slow 6379]"},
	)
	m, _ := r.node.State().Master("m")
	r.node.MustCommit(t, &raftlogv1.Command{Op: &raftlogv1.Command_ResolveHosts{ResolveHosts: &raftlogv1.ResolveHosts{
		Master: "m", Generation: m.Generation,
		Hosts: []*raftlogv1.ResolvedHost{{Address: m.Address.Proto(), Ip: "10.0.0.9"}},
	}}})
	c.converse(
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[10.0.0.9 6379]"},
		step{"SENTINEL CONFIG SET announce-hostnames yes", "+OK"},
		step{"SENTINEL GET-MASTER-ADDR-BY-NAME m", "[redis.slow 6379]"},
	)
}
