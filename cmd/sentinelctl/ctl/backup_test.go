package ctl

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const kept = "correct-horse-battery"

// sampleBackup is a backup of two masters, one with a password and one that is paused.
func sampleBackup(t *testing.T, local bool) []byte {
	t.Helper()
	s := raftfsm.ApplyServers(raftfsm.New(), 1,
		[]raftfsm.Server{{ID: "n1-00000001", Address: "10.0.1.1:26579", Voter: true}})
	address := func(host string) *raftlogv1.Address { return &raftlogv1.Address{Host: host, Port: 6379} }
	options := func(kv ...string) (out []*raftlogv1.OptionValue) {
		for i := 0; i < len(kv); i += 2 {
			out = append(out, &raftlogv1.OptionValue{Name: kv[i], Value: kv[i+1]})
		}
		return out
	}
	for _, c := range []*raftlogv1.Command{
		{
			Op: &raftlogv1.Command_FoundCluster{
				FoundCluster: &raftlogv1.FoundCluster{ClusterId: "c1", ClusterName: "sentineld"},
			},
		},
		{
			Op: &raftlogv1.Command_RegisterNode{
				RegisterNode: &raftlogv1.RegisterNode{RaftId: "n1-00000001", NodeId: "n1", MaxLevel: 4},
			},
		},
		{Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: 4}}},
		{
			Op: &raftlogv1.Command_Configure{
				Configure: &raftlogv1.Configure{Settings: options("announce-hostnames", "yes")},
			},
		},
		{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: "cache", Address: address("10.0.0.1"), Options: options("quorum", "1", "auth-pass", kept), Epoch: 7,
			Replicas: []*raftlogv1.Address{address("10.0.0.2"), address("10.0.0.3")},
		}}},
		{Op: &raftlogv1.Command_Monitor{Monitor: &raftlogv1.Monitor{
			Name: "queue", Address: address("10.0.0.9"),
			Options: options("quorum", "1", "down-after-milliseconds", "500"), PausedReason: "moving",
		}}},
		{
			Op: &raftlogv1.Command_Monitor{
				Monitor: &raftlogv1.Monitor{Name: "old", Address: address("10.0.0.8"), Options: options("quorum", "1")},
			},
		},
		{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "old"}}},
	} {
		c.Header = &raftlogv1.Header{Level: raftfsm.BaseLevel}
		next, res := raftfsm.Apply(s, s.Index()+1, c)
		if err := res.Err(); err != nil {
			t.Fatal(err)
		}
		s = next
	}
	var out bytes.Buffer
	b := &raftfsm.Backup{State: s, TakenAtMs: 1_700_000_000_000, Node: "n1", Version: "0.4.0"}
	if local {
		b.Local, b.AgeMs = true, 2500
	}
	if err := raftfsm.WriteBackup(&out, b); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// CreateBackup sends the backup in small chunks.
func (c *cluster) CreateBackup(
	q *sentinelv1.CreateBackupRequest,
	s grpc.ServerStreamingServer[sentinelv1.CreateBackupResponse],
) error {
	if err := c.note(s.Context(), q, q.GetConsistency()); err != nil {
		return err
	}
	for data := c.backup; len(data) > 0; {
		n := min(len(data), 100)
		if err := s.Send(&sentinelv1.CreateBackupResponse{
			ClusterId: "c1", Revision: 9, AgeMs: ageOf(q.GetConsistency()), Data: data[:n],
		}); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

func TestBackupWritesToAFileOrStdout(t *testing.T) {
	fake := sample()
	fake.backup = sampleBackup(t, false)
	at := fake.serve(t)
	dir := t.TempDir()
	file := filepath.Join(dir, "a.backup")
	same := func(path string) {
		t.Helper()
		got, err := os.ReadFile(path)
		if err != nil || !bytes.Equal(got, fake.backup) {
			t.Errorf("%s has %d bytes, want %d: %v", path, len(got), len(fake.backup), err)
		}
		entries, err := os.ReadDir(dir)
		if err != nil || len(entries) != 1 {
			t.Errorf("%v, %v: want only the backup file", entries, err)
		}
	}
	r := ctl(t.Context(), t, at, nil, "backup", file)
	if r.status != exit.OK || r.stderr != "" {
		t.Fatalf("got %+v; want exit code %d and no error", r, exit.OK)
	}
	golden(t, "backup", strings.ReplaceAll(r.stdout, dir, "DIR"))
	same(file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v; want mode 0600 and no error", info.Mode(), err)
	}
	if err := os.WriteFile(file, []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := ctl(t.Context(), t, at, nil, "backup", file); r.status != exit.Refused ||
		!strings.Contains(r.stderr, "already exists; specify a different file, or use --force") {
		t.Errorf("got %+v; want it to contain %q", r, "already exists; specify a different file, or use --force")
	}
	if got, _ := os.ReadFile(file); string(got) != "mine" {
		t.Errorf("a refused backup wrote %q; want the file as it was", got)
	}
	r = ctl(t.Context(), t, at, nil, "backup", file, "--force", "-o", "json")
	if r.status != exit.OK {
		t.Fatalf("got %+v; want exit code %d", r, exit.OK)
	}
	golden(t, "backup.json", strings.ReplaceAll(r.stdout, dir, "DIR"))
	same(file)
	if r := ctl(t.Context(), t, at, nil, "backup", "-"); r.status != exit.OK || r.stdout != string(fake.backup) ||
		!strings.Contains(r.stderr, "2 masters of cluster sentineld (c1)") {
		t.Errorf("got exit %d, %d bytes, stderr %q; want exit %d and output that contains %q",
			r.status, len(r.stdout), r.stderr, exit.OK, "2 masters of cluster sentineld (c1)")
	}
	if r := ctl(t.Context(), t, at, nil, "backup", filepath.Join(dir, "none", "b")); r.status != exit.Failed {
		t.Errorf("got %+v; want exit code %d", r, exit.Failed)
	}
}

// Without a leader, the backup holds the node's local state, and the output says so.
func TestBackupWithoutALeaderUsesLocalState(t *testing.T) {
	fake := sample()
	fake.backup, fake.fail = sampleBackup(t, true), status.Error(codes.Unavailable, "no leader")
	file := filepath.Join(t.TempDir(), "a.backup")
	r := ctl(t.Context(), t, fake.serve(t), nil, "backup", file)
	if r.status != exit.OK || r.stderr != "sentinelctl: showing the node's local state, which is 2500 ms old\n" {
		t.Fatalf("got %+v; want exit code %d, and a note that the state is 2500 ms old", r, exit.OK)
	}
	if r := ctl(t.Context(), t, "127.0.0.1:1", nil, "inspect", file); r.status != exit.OK ||
		!strings.Contains(r.stdout, "from that node's local state (no leader), 2500 ms old") {
		t.Errorf("got %+v; want it to contain %q", r, "from that node's local state (no leader), 2500 ms old")
	}
}

// A corrupt download is not written to the file.
func TestCorruptBackupIsNotWritten(t *testing.T) {
	fake := sample()
	fake.backup = sampleBackup(t, false)
	fake.backup = fake.backup[:len(fake.backup)-3]
	dir := t.TempDir()
	r := ctl(t.Context(), t, fake.serve(t), nil, "backup", filepath.Join(dir, "a"))
	if r.status != exit.Failed || !strings.Contains(r.stderr, "damaged") {
		t.Errorf("got %+v; want it to contain %q", r, "damaged")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 0 {
		t.Errorf("got %v, %v; want no files and no error", entries, err)
	}
}

func TestInspectShowsABackupAndRejectsCorruptFiles(t *testing.T) {
	whole := sampleBackup(t, false)
	file := filepath.Join(t.TempDir(), "a.backup")
	put := func(data []byte) {
		t.Helper()
		if err := os.WriteFile(file, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put(whole)
	for name, args := range map[string][]string{
		"inspect": {"inspect", file}, "inspect.json": {"inspect", file, "-o", "json"},
	} {
		r := ctl(t.Context(), t, "127.0.0.1:1", nil, args...)
		if r.status != exit.OK || r.stderr != "" {
			t.Fatalf("got %+v; want exit code %d and no error", r, exit.OK)
		}
		if strings.Contains(r.stdout, kept) {
			t.Errorf("a password is shown:\n%s", r.stdout)
		}
		golden(t, name, r.stdout)
	}
	if r := ctl(t.Context(), t, "127.0.0.1:1", bytes.NewReader(whole), "inspect", "-"); r.status != exit.OK ||
		!strings.Contains(r.stdout, "10.0.0.9:6379") {
		t.Errorf("from stdin: got %+v; want it to contain %q", r, "10.0.0.9:6379")
	}
	flipped := bytes.Clone(whole)
	flipped[len(flipped)/2] ^= 0x10
	for name, data := range map[string][]byte{
		"empty": nil, "not a backup": []byte("port 26379\n"), "truncated": whole[:len(whole)-1],
		"only the magic": whole[:19], "a flipped bit": flipped,
		"trailing data": append(bytes.Clone(whole), '\n'),
	} {
		put(data)
		r := ctl(t.Context(), t, "127.0.0.1:1", nil, "inspect", file)
		if r.status != exit.CheckFailed || r.stdout != "" || !strings.Contains(r.stderr, file+": ") ||
			strings.Contains(r.stderr, kept) {
			t.Errorf("%s: got %+v; want it to contain %q", name, r, file+": ")
		}
	}
	if r := ctl(t.Context(), t, "127.0.0.1:1", nil, "inspect", file+".none"); r.status != exit.Failed {
		t.Errorf("got %+v; want exit code %d", r, exit.Failed)
	}
}

// RestoreBackup responds like a cluster that has one more master than the backup.
func (c *cluster) RestoreBackup(
	s grpc.ClientStreamingServer[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse],
) error {
	got := &sentinelv1.RestoreBackupRequest{}
	for {
		part, err := s.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		got.Replace, got.ValidateOnly = part.GetReplace(), part.GetValidateOnly()
		got.Data = append(got.GetData(), part.GetData()...)
	}
	if err := c.note(s.Context(), got, 0); err != nil {
		return err
	}
	out := &sentinelv1.RestoreBackupResponse{
		ClusterId: "c2", Revision: 43, Changed: c.changed, Masters: 2, Epoch: 1_000_007,
	}
	if c.changed {
		out.Removed = []string{"spare"}
	}
	return s.SendAndClose(out)
}

func TestRestoreOutputRequestsAndExitCodes(t *testing.T) {
	data := sampleBackup(t, false)
	file := filepath.Join(t.TempDir(), "a.backup")
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	const what = "2 masters of cluster sentineld (c1) at revision 9, 1203 bytes"
	for _, c := range []struct {
		name    string
		args    []string
		same    bool
		status  int
		stdout  string
		stderr  string
		asked   int // The number of requests, including the validation.
		replace bool
	}{
		{name: "done", args: []string{"--yes"}, stdout: "restored: " + what + "\n", stderr: "resume --all", asked: 2},
		{
			name: "replacing", args: []string{"--yes", "--replace"}, stdout: "restored: " + what + "\n",
			stderr: "masters that the restore removes: spare\n", asked: 2, replace: true,
		},
		{
			name: "dry run", args: []string{"--dry-run"}, stdout: "would be restored: " + what + "\n",
			stderr: "the masters would stay paused", asked: 1,
		},
		{
			name: "again", args: []string{"--yes"}, same: true,
			stdout: "the cluster was already restored from this backup; nothing was changed\n", asked: 1,
		},
		{
			name: "not confirmed", status: exit.Usage,
			stderr: "this will restore " + what +
				", taken at 2023-11-14T22:13:20.000Z, with all masters paused. It will also stop monitoring spare; stdin is not a terminal", asked: 1,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			fake := sample()
			fake.changed = !c.same
			r := ctl(t.Context(), t, fake.serve(t), nil, append([]string{"restore", file}, c.args...)...)
			if r.status != c.status || r.stdout != c.stdout || !strings.Contains(r.stderr, c.stderr) {
				t.Errorf("got %+v; want it to contain %q", r, c.stderr)
			}
			if len(fake.asked) != c.asked {
				t.Fatalf("got %d requests, want %d", len(fake.asked), c.asked)
			}
			for i, q := range fake.asked {
				q := q.(*sentinelv1.RestoreBackupRequest)
				if !bytes.Equal(q.GetData(), data) || q.GetValidateOnly() != (i == 0) || q.GetReplace() != c.replace {
					t.Errorf("%d: got %d bytes, validate %t, replace %t; want %t, %t", i, len(q.GetData()),
						q.GetValidateOnly(), q.GetReplace(), (i == 0), c.replace)
				}
			}
		})
	}
	fake := sample()
	fake.changed = true
	at := fake.serve(t)
	if r := ctl(t.Context(), t, at, bytes.NewReader(data), "restore", "-", "--yes", "-o", "json"); r.status != exit.OK {
		t.Errorf("from stdin: %+v; want %v", r, exit.OK)
	} else {
		golden(t, "restore.json", r.stdout)
	}
	asked := len(fake.asked)
	if r := ctl(t.Context(), t, at, bytes.NewReader(data[:500]), "restore", "-",
		"--yes"); r.status != exit.CheckFailed || len(fake.asked) != asked {
		t.Errorf("a corrupt backup: got %+v; want exit code %d, and no request", r, exit.CheckFailed)
	}
	for code, want := range map[codes.Code]int{
		codes.FailedPrecondition: exit.Refused, codes.Unavailable: exit.Unreachable,
		codes.PermissionDenied: exit.Forbidden, codes.DeadlineExceeded: exit.Unreachable,
	} {
		fake := sample()
		fake.fail = status.Error(code, "no")
		if r := ctl(t.Context(), t, fake.serve(t), nil, "restore", file, "--yes"); r.status != want {
			t.Errorf("%v: got %+v; want exit code %d", code, r, want)
		}
	}
}

// ListUsers returns a default user without a password, and one other user.
func (c *cluster) ListUsers(context.Context, *sentinelv1.ListUsersRequest) (*sentinelv1.ListUsersResponse, error) {
	return &sentinelv1.ListUsersResponse{
		Users: []*sentinelv1.User{
			{Name: "bob", Rules: "on #1234 +@all"}, {Name: "default", Rules: "on nopass &* +@all"},
		},
	}, nil
}

// SetUser records the request.
func (c *cluster) SetUser(ctx context.Context, q *sentinelv1.SetUserRequest) (*sentinelv1.SetUserResponse, error) {
	return &sentinelv1.SetUserResponse{Changed: true}, c.note(ctx, q, 0)
}

// TestRestoreUsersAndProxies checks that missing users and proxies are added. The default user
// comes last, because it may lock out the client.
func TestRestoreUsersAndProxies(t *testing.T) {
	b, err := raftfsm.ReadBackup(bytes.NewReader(sampleBackup(t, false)))
	if err != nil {
		t.Fatal(err)
	}
	commands := []*raftlogv1.Command{
		{Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: raftfsm.Level}}},
	}
	for _, name := range []string{"ada", "bob", "default", "eve"} {
		line := "user " + name + " off resetchannels -@all"
		commands = append(commands,
			&raftlogv1.Command{Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: name, Line: line}}})
	}
	for port, name := range map[int]string{6379: "cache", 6380: "queue"} {
		p := raftfsm.Proxy{Name: name, Port: port, To: raftfsm.ProxyMaster}
		commands = append(commands, &raftlogv1.Command{Op: &raftlogv1.Command_SetProxy{SetProxy: p.Command()}})
	}
	commands = append(commands,
		&raftlogv1.Command{Op: &raftlogv1.Command_Remove{Remove: &raftlogv1.Remove{Name: "queue"}}})
	b.State, _ = raftfsm.Apply(b.State, b.State.Index()+1,
		&raftlogv1.Command{Op: &raftlogv1.Command_RegisterNode{RegisterNode: &raftlogv1.RegisterNode{
			RaftId: "n1-00000001", NodeId: "n1", MaxLevel: raftfsm.Level,
		}}})
	for _, c := range commands {
		c.Header = &raftlogv1.Header{Level: raftfsm.LevelOf(c)}
		next, res := raftfsm.Apply(b.State, b.State.Index()+1, c)
		if err := res.Err(); err != nil {
			t.Fatal(err)
		}
		b.State = next
	}
	var data bytes.Buffer
	if err := raftfsm.WriteBackup(&data, b); err != nil {
		t.Fatal(err)
	}
	// Repeating the command must add what was missing.
	for _, changed := range []bool{true, false} {
		fake := sample()
		fake.changed = changed
		if r := ctl(t.Context(), t, fake.serve(t), &data, "restore", "-", "--yes"); r.status != exit.OK {
			t.Fatalf("got %+v; want exit code %d", r, exit.OK)
		}
		var made []string
		for _, q := range fake.asked {
			if u, is := q.(*sentinelv1.SetUserRequest); is {
				made = append(made, u.GetName()+" "+strings.Join(u.GetRules(), " "))
			}
			if p, is := q.(*sentinelv1.AddProxyRequest); is {
				made = append(made, proxyOf(p.GetProxy()).String())
			}
		}
		const rules = " reset off resetchannels -@all"
		if want := []string{
			"cache 6379 master", "ada" + rules, "eve" + rules, "default" + rules,
		}; !slices.Equal(made, want) {
			t.Errorf("made %q, want %q", made, want)
		}
		if err := raftfsm.WriteBackup(&data, b); err != nil {
			t.Fatal(err)
		}
	}
}

func TestInspectNamesTheCompressionOfABackup(t *testing.T) {
	var out strings.Builder
	code := Run(t.Context(), []string{"inspect", "-"}, strings.NewReader("\x1f\x8b\x08\x00"), &out, &out)
	if code != exit.CheckFailed || !strings.Contains(out.String(), "compressed with gzip") {
		t.Errorf("got exit %d and %q", code, out.String())
	}
}

func TestBackupMakesRedirectedStdoutPrivate(t *testing.T) {
	fake := sample()
	fake.backup = sampleBackup(t, false)
	out, err := os.Create(filepath.Join(t.TempDir(), "a.backup"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = out.Close() }()
	if err := out.Chmod(0o666); err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	var stderr bytes.Buffer
	code := Run(t.Context(), []string{"--endpoints", fake.serve(t), "backup", "-"}, nil, out, &stderr)
	if info, err := out.Stat(); code != exit.OK || err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got exit %d, %q and %+v, %v; want mode 0600", code, &stderr, info, err)
	}
}
