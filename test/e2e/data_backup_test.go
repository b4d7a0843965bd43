package e2e

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc64"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestDataBackupWritesToDestinationsAndRestoreRejectsBadFiles tests the destinations of a backup, and the
// checks of a file before a restore.
func TestDataBackupWritesToDestinationsAndRestoreRejectsBadFiles(t *testing.T) {
	tier.Extended(t)
	l := newDataLab(t)
	for name, test := range map[string]func(*restoreCase){
		"stdout": backsUpToStdout, "bad-files": badFilesAreRefused,
		"acl": worksWithMinimalPermissions, "keep": keepsTheBackupBeforeAFlush, "terminal": worksOnATerminal,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(newRestoreCase(l.newDataGroup(t, name, groupOptions{})))
		})
	}
}

// tempFile writes a file to a new directory, and returns its path.
func (s *group) tempFile(name string, content []byte) string {
	s.t.Helper()
	path := filepath.Join(s.t.TempDir(), name)
	s.must(os.WriteFile(path, content, 0o600))
	return path
}

func backsUpToStdout(c *restoreCase) {
	r := c.start("data", "backup", c.Name, "-").expectExit(exit.OK, "SHA-256")
	c.must(c.master.Client.FlushAll(c.t.Context()).Err())
	c.startRestore(c.tempFile("piped.rdb", r.stdout.Bytes()), "--to", c.target.At).expectExit(exit.OK, "no manifest")
	c.waitRestored(c.target, c.present)
}

// checkNeverChanged fails the test if a restore has begun to change the group.
func (c *restoreCase) checkNeverChanged() {
	c.t.Helper()
	c.waitUnchanged()
	if events := c.events(c.Name); countEvents(events, "+pause")+countEvents(events, "+maintenance") > 0 {
		c.t.Errorf("the group was changed:%s", formatEvents(events))
	}
}

// withUnknownFormat returns an intact RDB file with a format that no server supports.
func withUnknownFormat(file []byte) []byte {
	body := append([]byte("REDIS0079"), file[len("REDIS0079"):len(file)-8]...)
	body = bytes.Replace(body, []byte("-ver"), []byte("-xyz"), 1) // A server loads any file of its own version.
	return binary.LittleEndian.AppendUint64(body, ^crc64.Update(^uint64(0), crc64.MakeTable(0x95AC9329AC4BC9B5), body))
}

func badFilesAreRefused(c *restoreCase) {
	good, err := os.ReadFile(c.file)
	c.must(err)
	c.startRestore(c.tempFile("a.rdb", good[:len(good)-12])).expectExit(exit.CheckFailed, "is truncated")
	corrupt := bytes.Replace(good, []byte("value"), []byte("VALUE"), 1)
	c.startRestore(c.tempFile("a.rdb", corrupt)).expectExit(exit.CheckFailed, "is corrupt")
	c.startRestore(c.tempFile("a.rdb", withUnknownFormat(good))).expectExit(exit.Refused, "RDB format 79")

	manifest, err := os.ReadFile(c.file + ".json")
	c.must(err)
	withModule := c.tempFile("a.rdb", good)
	manifest = bytes.Replace(manifest, []byte(`"modules": [`), []byte(`"modules": ["absent"], "ignored": [`), 1)
	c.must(os.WriteFile(withModule+".json", manifest, 0o600))
	c.startRestore(withModule).expectExit(exit.Refused, "modules that are not loaded: absent")

	small := c.Servers[2]
	c.configure(small, "maxmemory", "100kb")
	c.startRestore(c.file, "--to", c.target.At).expectExit(exit.Refused, small.At, "Raise maxmemory")
	header, err := rdbfile.Verify(bytes.NewReader(good), int64(len(good)), io.Discard)
	c.must(err)
	c.configure(small, "maxmemory", strconv.FormatInt(header.UsedMemory-1, 10))
	c.startRestore(c.file, "--to", c.target.At, "--dry-run").expectExit(exit.OK, "more than the maxmemory")
	c.configure(small, "maxmemory", "0")

	c.must(c.master.Client.Do(c.t.Context(), "ACL", "SETUSER", "shop", "on", ">secret").Err())
	c.startRestore(c.file, "--dry-run").
		expectExit(exit.OK, "present data: 2 keys", "1 key,", "on the master: shop", "nothing was changed")
	c.checkNeverChanged()
}

func keepsTheBackupBeforeAFlush(c *restoreCase) {
	dir := filepath.Dir(c.file)
	backUp := func(words ...string) {
		c.t.Helper()
		c.start("data", "backup", c.Name, dir, "--keep", "1").expectExit(exit.OK, words...)
	}
	backUp("2 keys", "deleted "+c.file)
	c.must(c.master.Client.FlushAll(c.t.Context()).Err())
	c.waitDigest(c.digest(c.master))
	backUp("far more keys (2)")
	backUp("far more keys (2)", "deleted ")

	var listed struct{ Backups []savedBackup }
	r := c.start("data", "list", dir, "--max-age", "1h", "-o", "json").expectExit(exit.OK)
	c.must(json.Unmarshal(r.stdout.Bytes(), &listed))
	if b := listed.Backups; len(b) != 2 || b[0].Keys != 0 || b[1].Keys != 2 {
		c.t.Fatalf("got %+v; want the newest backup, and the one before the flush", b)
	}
	if file, err := os.Stat(listed.Backups[0].Path); err != nil || file.Mode().Perm() != 0o600 {
		c.t.Errorf("got the file %v, %v; want mode 0600", file, err)
	}
	c.start("data", "list", dir, "--max-age", "1ms").expectExit(exit.CheckFailed, "the newest backup of "+c.Name)
}

func worksOnATerminal(c *restoreCase) {
	c.runOnTerminal("", "data", "backup", c.Name, c.t.TempDir()).expectExit(exit.OK, "saved ")
	c.runOnTerminal("", "data", "backup", c.Name, "-").expectExit(exit.Usage, "stdout is a terminal")
	restore := []string{"data", "restore", c.Name, c.file, "--to", c.target.At}
	c.runOnTerminal("yes\n", restore...).expectExit(exit.Failed, "Type the name of the master", "not confirmed")
	c.checkNeverChanged()
	c.runOnTerminal(c.Name+"\n", restore...).expectExit(exit.OK, "restored 1 key")
	c.waitRestored(c.target, c.restored)
}

func worksWithMinimalPermissions(c *restoreCase) {
	const password = "operator-secret"
	login := []string{"--redis-user", "operator", "--redis-password-file", c.tempFile("password", []byte(password))}
	grant := func(permissions ...any) {
		for _, v := range c.Servers {
			command := append([]any{"ACL", "SETUSER", "operator", "on", ">" + password}, permissions...)
			c.must(v.Client.Do(c.t.Context(), command...).Err())
		}
	}
	grant("+info")
	c.start(append([]string{"data", "backup", c.Name, c.t.TempDir()}, login...)...).
		expectExit(exit.Forbidden, "+info +psync +replconf")
	grant("+psync", "+replconf")
	c.backUpData(login...)

	login = append(login, "--to", c.target.At)
	c.startRestore(c.file, append(login, "--dry-run")...).expectExit(exit.Forbidden, "REPLICAOF")
	c.startRestore(c.file, login...).expectExit(exit.Forbidden, "REPLICAOF")
	c.waitUnchanged()
	grant("+replicaof")
	c.startRestore(c.file, login...).expectExit(exit.OK, "restored 1 key")
	c.waitRestored(c.target, c.restored)
}

// TestDataBackupIsNoReplica downloads slowly from a master whose writes depend on its replicas.
func TestDataBackupIsNoReplica(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newSyncGroup("strict", groupOptions{downAfter: 5 * time.Second})
	master := s.Servers[0]
	s.setFence(true)
	s.waitMinReplicas(master, "2 4")
	s.waitHealthy(master)
	s.configure(master, "rdb-key-save-delay", "8000000")
	backup := s.start("data", "backup", s.Name, t.TempDir(), "--from", master.At)
	waitConnected := func(want string, check func(context.Context)) {
		s.eventually("the master lists "+want+" replicas", waitLimit, func(ctx context.Context) error {
			check(ctx)
			if got, err := master.Info(ctx, "replication", "connected_slaves"); got != want {
				return fmt.Errorf("it lists %s, %w", got, err)
			}
			return nil
		})
	}
	waitConnected("3", func(context.Context) {})

	s.must(s.proxies[0].Set(t.Context(), "during", "the download", 0).Err())
	if got, err := master.Info(t.Context(), "replication", "min_slaves_good_slaves"); got != "2" {
		t.Errorf("the master counts %s replicas, %v; want 2", got, err)
	}
	aboutSettings := []string{"restart_unsafe", "sync_restart_unsafe", "sync_backlog_small", "not_examined"}
	waitConnected("2", func(ctx context.Context) {
		v, _ := s.verdict(ctx, s.leader()) // The next check repeats a request that has failed.
		for _, f := range v.GetFindings() {
			if !slices.Contains(aboutSettings, f.GetCode()) {
				t.Fatalf("got the finding %v; want none but %q", f, aboutSettings)
			}
		}
		if m := s.masterAtLeader(); len(m.GetInstances()) != 3 || len(m.GetSyncSet().GetReplicas()) != 2 {
			t.Errorf("the group has changed: %v", m)
		}
	})
	backup.expectExit(exit.OK)
	s.waitMinReplicas(master, "2 4")
}

// TestDataRestoreRefusesFileOfNewerServer takes a backup from an upgraded replica.
func TestDataRestoreRefusesFileOfNewerServer(t *testing.T) {
	newer := newerServer(t)
	s := newLab(t).newGroup("m", groupOptions{downAfter: 5 * time.Second})
	master, upgraded := s.Servers[0], s.Servers[2]
	upgraded.SetProgram(newer)
	s.must(upgraded.Restart(t.Context()))
	s.waitSettled(master)
	s.startRestore(s.backUpData("--from", upgraded.At).Path).expectExit(exit.Refused, "does not support RDB format")
	// The old release could load this file, but not the data that the upgraded replica would send on.
	s.startRestore(s.backUpData("--from", master.At).Path, "--to", upgraded.At).
		expectExit(exit.Refused, "may be unable to resync from "+upgraded.At)
	if events := s.events(s.Name); countEvents(events, "+pause")+countEvents(events, "+maintenance") > 0 {
		t.Errorf("the group was changed:%s", formatEvents(events))
	}
}

// TestDataBackupToFullDisk fills the file system of the backups during a download.
func TestDataBackupToFullDisk(t *testing.T) {
	tier.Extended(t)
	if os.Getenv(namespaceEnv) == "" {
		runInNamespaces(t)
		return
	}
	if code, _, stderr := execute(t, "ip", "link", "set", "lo", "up"); code != 0 {
		t.Fatal(stderr)
	}
	l, dir := newDataLab(t), t.TempDir()
	l.startProgram("mount", "-t", "tmpfs", "-o", "size=256k", "none", dir).expectExit(0)
	defer func() { l.startProgram("umount", "-l", dir).expectExit(0) }()
	c := newRestoreCase(l.newDataGroup(t, "m", groupOptions{}))
	c.start("data", "backup", c.Name, dir).expectExit(exit.OK)
	before, err := filepath.Glob(filepath.Join(dir, "*"))
	c.must(err)

	incompressible := make([]byte, 1<<20)
	_, _ = rand.Read(incompressible) // It never fails.
	c.must(c.master.Client.Set(t.Context(), "large", incompressible, 0).Err())
	c.present = c.digest(c.master)
	c.waitDigest(c.present)
	c.start("data", "backup", c.Name, dir, "--keep", "1").expectExit(exit.Failed, "no space left")
	c.startRestore(c.file, "--backup-dir", dir).expectExit(exit.Failed, "no space left", "nothing was changed")
	if after, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || !slices.Equal(after, before) {
		t.Errorf("got the files %q, %v; want %q", after, err, before)
	}
	c.start("data", "verify", before[0]).expectExit(exit.OK, "is intact")
	c.checkNeverChanged()
}

// waitReplicasInSync waits until every node sees the given number of in-sync replicas. A node notices
// the end of a full resync up to a second late, and a restore to that replica is refused until then.
func (f *secureLab) waitReplicasInSync(want int) {
	f.t.Helper()
	for _, endpoint := range f.endpoints {
		oneNode := *f
		oneNode.endpoints = []string{endpoint}
		f.eventually(endpoint+" sees the replicas in sync", waitLimit, func(context.Context) error {
			var resp sentinelv1.GetMasterResponse
			out := oneNode.adminCtl("master", "m", "-o", "json")
			f.must(protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal([]byte(out), &resp))
			m, got := resp.GetMaster(), 0
			replID := render.InstanceAt(m, m.GetAddress()).GetReplId()
			for _, in := range m.GetInstances() {
				if in.GetObservation().GetLinkUp() && replID != "" && in.GetReplId() == replID {
					got++
				}
			}
			if got != want {
				return fmt.Errorf("%d replicas are in sync, want %d", got, want)
			}
			return nil
		})
	}
}

// TestDataBackupAndRestoreOverTLS uses servers that accept only TLS, also for replication.
func TestDataBackupAndRestoreOverTLS(t *testing.T) {
	tier.Extended(t)
	f := newSecureLab(t, "yes")
	f.waitHealthy("the cluster has formed")
	servers := f.startServers("requirepass redis-secret", "masterauth redis-secret")
	master := f.connect(servers[0], "redis-secret")
	f.must(master.Set(t.Context(), "key", "restored", 0).Err())
	f.adminCtl("monitor", "m", "127.0.0.1", fmt.Sprint(servers[0].Port()), "2", "--set", "auth-pass=redis-secret")
	f.waitFailoverReady()
	f.waitReplicasInSync(len(servers) - 1)
	waitForKey := func() {
		for _, r := range servers {
			c := f.connect(r, "redis-secret")
			f.eventually(r.Name()+" has the key", waitLimit, func(ctx context.Context) error {
				return c.Get(ctx, "key").Err()
			})
		}
	}
	waitForKey() // After a full resync, a replica gets no writes for up to a second.
	data := func(args ...string) string {
		return f.adminCtl(slices.Concat([]string{"data"}, args, []string{
			"--redis-cacert", f.file("ca.crt"), "--redis-cert", f.file("node.example", "node.crt"),
			"--redis-key", f.file("node.example", "node.key"), "--redis-password-file", f.passwordFile("redis-secret"),
		})...)
	}
	dir := t.TempDir()
	out := data("backup", "m", dir)
	files, err := filepath.Glob(filepath.Join(dir, "*.rdb"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got the files %q, %v; want one", files, err)
	}
	f.must(master.FlushAll(t.Context()).Err())
	if out += data("restore", "m", files[0], "--yes"); strings.Contains(out, "redis-secret") {
		t.Errorf("the output contains the password:\n%s", out)
	}
	waitForKey()
	f.waitHealthy("the group is healthy")
}
