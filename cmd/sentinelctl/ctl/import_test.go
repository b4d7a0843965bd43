package ctl

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// fakeSentinel implements the Redis Sentinel commands that import uses.
type fakeSentinel struct {
	masters  map[string]map[string]string
	replicas map[string][]string
	pass     string
}

// newFakeSentinel returns a Sentinel that monitors the masters cache and queue.
func newFakeSentinel() *fakeSentinel {
	field := func(name, host string, more ...string) map[string]string {
		f := map[string]string{
			"name": name, "ip": host, "port": "6379", "flags": "master", "quorum": "2",
			"down-after-milliseconds": "5000",
			"failover-timeout":        "60000", "parallel-syncs": "1", "config-epoch": "7", "num-other-sentinels": "2",
		}
		for i := 0; i < len(more); i += 2 {
			f[more[i]] = more[i+1]
		}
		return f
	}
	return &fakeSentinel{
		masters: map[string]map[string]string{
			"cache": field("cache", "10.0.0.1", "notification-script", "/opt/notify"),
			"queue": field("queue", "fe80::2"),
		},
		replicas: map[string][]string{"cache": {"10.0.0.2 6379", "10.0.0.3 6379"}, "queue": {"fe80::3 6379"}},
	}
}

// serve listens on a port until the test ends.
func (o *fakeSentinel) serve(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer c.Close()
				o.answer(c)
			})
		}
	})
	return l.Addr().String()
}

func (o *fakeSentinel) answer(c net.Conn) {
	in, open := bufio.NewReader(c), o.pass == ""
	for {
		args, err := readCommand(in)
		if err != nil {
			return
		}
		switch word := strings.ToLower(strings.Join(args[:min(2, len(args))], " ")); {
		case strings.HasPrefix(word, "auth"):
			if args[len(args)-1] != o.pass {
				_, _ = io.WriteString(c, "-WRONGPASS invalid username-password pair or user is disabled.\r\n")
				continue
			}
			open = true
			_, _ = io.WriteString(c, "+OK\r\n")
		case !open:
			_, _ = io.WriteString(c, "-NOAUTH Authentication required.\r\n")
		case word == "sentinel masters":
			fmt.Fprintf(c, "*%d\r\n", len(o.masters))
			for _, name := range slices.Sorted(maps.Keys(o.masters)) {
				writeMap(c, o.masters[name])
			}
		case word == "sentinel replicas":
			list := o.replicas[args[2]]
			fmt.Fprintf(c, "*%d\r\n", len(list))
			for _, at := range list {
				host, port, _ := strings.Cut(at, " ")
				writeMap(c, map[string]string{"name": at, "ip": host, "port": port, "flags": "slave"})
			}
		default:
			fmt.Fprintf(c, "-ERR unknown command '%s'\r\n", word)
		}
	}
}

func writeMap(w io.Writer, m map[string]string) {
	fmt.Fprintf(w, "*%d\r\n", 2*len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(w, "$%d\r\n%s\r\n$%d\r\n%s\r\n", len(k), k, len(m[k]), m[k])
	}
}

func readCommand(in *bufio.Reader) ([]string, error) {
	count := func() (int, error) {
		line, err := in.ReadString('\n')
		if err != nil || len(line) < 3 {
			return 0, io.ErrUnexpectedEOF
		}
		return strconv.Atoi(strings.TrimSpace(line[1:]))
	}
	n, err := count()
	args := make([]string, 0, 4)
	for range n {
		size, err := count()
		if err != nil {
			return nil, err
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(in, b); err != nil {
			return nil, err
		}
		args = append(args, string(b[:size]))
	}
	return args, err
}

// sentinels serves fake Sentinels. It returns their addresses, and a function that replaces those
// addresses with stable names.
func sentinels(t *testing.T, all ...*fakeSentinel) (from string, plain func(string) string) {
	t.Helper()
	var at, pairs []string
	for i, o := range all {
		at = append(at, o.serve(t))
		pairs = append(pairs, at[i], fmt.Sprintf("SENTINEL-%d", i+1))
	}
	return strings.Join(at, ","), strings.NewReplacer(pairs...).Replace
}

// TestImportFromSentinelsThatAgree checks an import from Sentinels that agree. Hidden options come
// from the file, the masters are paused, and a repeat changes nothing.
func TestImportFromSentinelsThatAgree(t *testing.T) {
	k := newStatefulNode()
	k.scripts, k.wants["[fe80::2]:6379"] = true, true
	endpoint := serveNode(t, k)
	from, plain := sentinels(t, newFakeSentinel(), newFakeSentinel(), newFakeSentinel())
	with := fileOf(
		t,
		"sentinel auth-pass cache sesame\nsentinel rename-command cache CONFIG GUESSME\nsentinel down-after-milliseconds cache 3000\nport 1\n",
	)
	args := []string{"import", "--from-sentinel", from, "--with", with}

	r := ctl(t.Context(), t, endpoint, nil, append(args, "--dry-run")...)
	if r.status != exit.CheckFailed || k.changesAsked() != 0 || len(k.masters) != 0 {
		t.Fatalf("dry run: got exit %d, %s%s; want %d", r.status, r.stdout, r.stderr, exit.CheckFailed)
	}
	golden(t, "import-dry-run", plain(r.stdout))
	r = ctl(t.Context(), t, endpoint, nil, append(args, "-o", "json")...)
	if r.status != exit.OK {
		t.Fatalf("got exit %d, %s%s; want %d", r.status, r.stdout, r.stderr, exit.OK)
	}
	golden(t, "import.json", plain(r.stdout))
	if strings.Contains(r.stdout+r.stderr, "sesame") {
		t.Error("the output contains the password")
	}
	cache, _ := k.find("cache")
	if o := cache.GetOptions(); cache.GetEpoch() != 7 || o.GetQuorum() != 2 || o.GetDownAfterMs() != 3000 ||
		o.GetFailoverTimeoutMs() != 60000 ||
		o.GetRenameCommand()["config"] != "GUESSME" || k.passwords["cache"] != "sesame" ||
		o.GetNotificationScript() != "/opt/notify" {
		t.Errorf("cache %v; want the epoch, options, password and renamed commands of the file", cache)
	}
	if p := plain(
		cache.GetPause().GetReason(),
	); p != "imported from the Sentinels SENTINEL-1, SENTINEL-2, SENTINEL-3, which still handle failovers; stop them, then resume this master" {
		t.Errorf(
			"paused %q; want %q",
			p,
			"imported from the Sentinels SENTINEL-1, SENTINEL-2, SENTINEL-3, which still handle failovers; stop them, then resume this master",
		)
	}
	var brought []string
	for _, q := range k.asked {
		if q, ok := q.(*sentinelv1.MonitorMasterRequest); ok && !q.GetValidateOnly() && q.GetName() == "cache" {
			brought = nil
			for _, a := range q.GetReplicas() {
				brought = append(brought, client.HostPort(a))
			}
		}
	}
	if fmt.Sprint(brought) != "[10.0.0.2:6379 10.0.0.3:6379]" {
		t.Errorf("replicas %v; want [10.0.0.2:6379 10.0.0.3:6379]", brought)
	}
	for _, more := range [][]string{nil, {"--dry-run"}} {
		r = ctl(t.Context(), t, endpoint, nil, append(args, more...)...)
		if r.status != exit.OK || strings.Count(r.stdout, " same ") != 2 {
			t.Errorf("again %v: got exit %d, %s%s; want %d", more, r.status, r.stdout, r.stderr, exit.OK)
		}
	}

	// A master that is not paused is only compared.
	cache.Pause, cache.Options.Quorum = nil, new(int32(1))
	if r = ctl(t.Context(), t, endpoint, nil, args...); r.status != exit.CheckFailed ||
		cache.GetOptions().GetQuorum() != 1 ||
		!strings.Contains(r.stderr, "differences remain in: cache") || !strings.Contains(r.stdout, "quorum 1 -> 2") {
		t.Errorf("got exit %d, %s%s; want exit %d and output that contains %q and %q",
			r.status, r.stdout, r.stderr, exit.CheckFailed, "differences remain in: cache", "quorum 1 -> 2")
	}
}

// TestImportFromSentinelsThatDisagree checks that each disagreement is printed. The safest option
// value wins, and a master with conflicting addresses is not imported.
func TestImportFromSentinelsThatDisagree(t *testing.T) {
	a, b, c := newFakeSentinel(), newFakeSentinel(), newFakeSentinel()
	maps.Copy(a.masters["cache"], map[string]string{"quorum": "1", "parallel-syncs": "5", "num-other-sentinels": "4"})
	maps.Copy(b.masters["cache"],
		map[string]string{
			"down-after-milliseconds": "90000", "config-epoch": "8", "flags": "master,o_down,failover_in_progress",
		})
	delete(c.masters["cache"], "notification-script")
	c.replicas["cache"] = []string{"10.0.0.2 6379", "10.0.0.4 6379", "? 0"}
	b.masters["queue"]["ip"] = "fe80::3"
	b.masters["other"] = map[string]string{
		"name": "other", "ip": "10.0.0.7", "port": "6379", "quorum": "2", "down-after-milliseconds": "1000",
		"failover-timeout": "1000",
		"parallel-syncs":   "1", "config-epoch": "0", "flags": "master",
	}
	k := newStatefulNode()
	k.scripts = true
	from, plain := sentinels(t, a, b, c)
	r := ctl(t.Context(), t, serveNode(t, k), nil, "import", "--from-sentinel", from)
	if r.status != exit.Failed {
		t.Errorf("got exit %d; want %d", r.status, exit.Failed)
	}
	golden(t, "import-disagree", plain(r.stdout)+"--- stderr\n"+plain(r.stderr))
	if _, err := k.find("queue"); err == nil {
		t.Error("a master was imported although the Sentinels disagree on its address")
	}
	cache, err := k.find("cache")
	if err != nil {
		t.Fatal(err)
	}
	if o := cache.GetOptions(); o.GetQuorum() != 2 || o.GetDownAfterMs() != 90000 || o.GetParallelSyncs() != 1 ||
		cache.GetEpoch() != 8 ||
		o.GetNotificationScript() != "/opt/notify" {
		t.Errorf("cache %v; want the options of the command line, and epoch 8", cache)
	}
}

// TestImportPrefersTheSentinelsAddressToTheFile checks that a different address in the file is
// reported, and that the Sentinels' address wins.
func TestImportPrefersTheSentinelsAddressToTheFile(t *testing.T) {
	k := newStatefulNode()
	k.scripts = true
	from, _ := sentinels(t, newFakeSentinel(), newFakeSentinel())
	with := fileOf(t, "sentinel auth-pass cache sesame\nsentinel monitor cache 10.0.0.77 6379 2\n")
	endpoint := serveNode(t, k)
	for _, out := range []string{"table", "json"} {
		r := ctl(t.Context(), t, endpoint, nil, "import", "--from-sentinel", from, "--with", with,
			"--dry-run", "-o", out)
		says := "cache: the file and the Sentinels disagree on the master's address: " + with +
			":2 reports 10.0.0.77:6379, every Sentinel reports 10.0.0.1:6379; imported value: 10.0.0.1:6379"
		if out == "json" {
			says = `"value": "10.0.0.77:6379"`
		}
		if !strings.Contains(r.stderr+r.stdout, says) {
			t.Errorf("got %s%s; want it to contain %q", r.stdout, r.stderr, says)
		}
	}
}

// TestImportRequiresValidArgumentsAndAllSentinels checks that nothing is imported unless all
// Sentinels respond.
func TestImportRequiresValidArgumentsAndAllSentinels(t *testing.T) {
	locked := newFakeSentinel()
	locked.pass = "geheim"
	from, _ := sentinels(t, newFakeSentinel(), locked)
	pass, wrong := fileOf(t, "geheim\n"), fileOf(t, "falsch\n")
	gone := unusedAddr(t)
	first, _, _ := strings.Cut(from, ",")
	for _, c := range []struct {
		name   string
		args   []string
		status int
		says   string
	}{
		{"no Sentinel given", nil, exit.Usage, "--from-sentinel is required"},
		{"invalid address", []string{"--from-sentinel", "h"}, exit.Usage, `address "h"`},
		{"duplicate Sentinel", []string{"--from-sentinel", first + "," + first}, exit.Usage, "is listed twice"},
		{
			"unreachable Sentinel",
			[]string{"--from-sentinel", first + "," + gone},
			exit.Unreachable,
			"cannot query the Sentinel at " + gone,
		},
		{
			"missing password",
			[]string{"--from-sentinel", from},
			exit.Forbidden,
			"nothing was imported; provide its password with --sentinel-password-file",
		},
		{
			"wrong password",
			[]string{"--from-sentinel", from, "--sentinel-password-file", wrong},
			exit.Forbidden, "WRONGPASS",
		},
		{
			"missing password file",
			[]string{"--from-sentinel", from, "--sentinel-password-file", "/none/x"},
			exit.Usage, "/none/x",
		},
		{
			"a file with a misspelt name",
			[]string{"--from-sentinel", first, "--with", fileOf(t, "sentinel auth-pass cahce sesame")},
			exit.Usage,
			`is not a monitored master`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newStatefulNode()
			k.scripts = true
			r := ctl(t.Context(), t, serveNode(t, k), nil, append([]string{"import"}, c.args...)...)
			if r.status != c.status || !strings.Contains(r.stderr, c.says) || len(k.asked) > 0 {
				t.Errorf(
					"got exit %d, %s; asked %d; want exit %d and output that contains %q",
					r.status,
					r.stderr,
					len(k.asked),
					c.status,
					c.says,
				)
			}
			if strings.Contains(r.stderr, "geheim") || strings.Contains(r.stderr, "falsch") ||
				strings.Contains(r.stderr, "sesame") {
				t.Errorf("the output contains a password: %s", r.stderr)
			}
		})
	}
	from, _ = sentinels(t, locked)
	k := newStatefulNode()
	k.scripts = true
	if r := ctl(t.Context(), t, serveNode(t, k), nil, "import", "--from-sentinel", from, "--sentinel-password-file",
		pass); r.status != exit.OK {
		t.Errorf("with the password: got exit %d, %s%s; want %d", r.status, r.stdout, r.stderr, exit.OK)
	}
	// A master that is refused is named, and the others are imported.
	k = newStatefulNode()
	k.refuse["cache"] = refusalFor(t, codes.FailedPrecondition, "AUTH_REJECTED",
		"authentication failed on 10.0.0.1:6379 (WRONGPASS)", nil)
	r := ctl(t.Context(), t, serveNode(t, k), nil, "import", "--from-sentinel", first)
	if r.status != exit.Failed || !strings.Contains(r.stdout, "authentication failed on 10.0.0.1:6379") ||
		!strings.Contains(r.stderr, "failed: cache; everything else is up to date") {
		t.Errorf(
			"got exit %d, %s%s; want exit %d and output that contains %q and %q",
			r.status,
			r.stdout,
			r.stderr,
			exit.Failed,
			"authentication failed on 10.0.0.1:6379",
			"failed: cache; everything else is up to date",
		)
	}
}

// TestImportExplainsInvalidMasterNames checks names that Redis Sentinel accepts but sentineld
// refuses. The error must explain the fix, and must not send control sequences to the terminal.
func TestImportExplainsInvalidMasterNames(t *testing.T) {
	s := newFakeSentinel()
	s.masters = map[string]map[string]string{"a b\x1b[31m": s.masters["cache"]}
	s.masters["a b\x1b[31m"]["name"] = "a b\x1b[31m"
	r := ctl(t.Context(), t, serveNode(t, newStatefulNode()), nil, "import", "--from-sentinel", s.serve(t))
	if r.status == exit.OK ||
		!strings.Contains(r.stdout,
			"(sentinelctl monitor NAME 10.0.0.1 6379 2), and configure its clients to use that name") {
		t.Errorf("got exit %d, %s; want a refusal that explains the fix", r.status, r.stdout)
	}
	if strings.Contains(r.stdout+r.stderr, "\x1b") || !strings.Contains(r.stderr, "a b?[31m") {
		t.Errorf("got %q, %q; want the name without its control character", r.stdout, r.stderr)
	}
}

// unusedAddr returns an address on which nothing listens.
func unusedAddr(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

func TestImportLeavesOutAScriptOnlyIfTheFileSaysSo(t *testing.T) {
	k := newStatefulNode()
	endpoint := serveNode(t, k)
	from, _ := sentinels(t, newFakeSentinel())
	r := ctl(t.Context(), t, endpoint, nil, "import", "--from-sentinel", from)
	if _, err := k.find("cache"); err == nil || r.status == exit.OK {
		t.Fatalf("got exit %d, %s%s; want a failure, and no master without its script", r.status, r.stdout, r.stderr)
	}
	r = ctl(t.Context(), t, endpoint, nil,
		"import", "--from-sentinel", from, "--with", fileOf(t, `sentinel notification-script cache ""`))
	if _, err := k.find("cache"); err != nil || r.status != exit.OK {
		t.Errorf("got exit %d, %s%s; want the master to be imported", r.status, r.stdout, r.stderr)
	}
}
