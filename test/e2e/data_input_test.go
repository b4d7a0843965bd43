package e2e

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestDataCommandsHandleUnusualInput uses files, directories and names as operators leave them.
func TestDataCommandsHandleUnusualInput(t *testing.T) {
	tier.Extended(t)
	l, parallel := newDataLab(t), parallelLimiter(4)
	for name, test := range map[string]func(*restoreCase){
		"needs": fileWithoutManifestIsScanned, "exit": printedStepsBringBackTheServer, "aof": aofBaseIsReported,
		"max-age": maxAgeCountsOnlyUsableBackups, "link": linkFindsTheManifest, "dry-run": dryRunChecksTheBackup,
		"numbers": flagsAcceptDaysAndLeadingZeros,
	} {
		t.Run(name, func(t *testing.T) {
			parallel(t)
			test(newRestoreCase(l.newLoneMaster(t, name)))
		})
	}
	t.Run("name", func(t *testing.T) {
		parallel(t)
		s := l.in(t).emptyGroup("-" + strings.Repeat("é", 63))
		master := s.add(redisOptions("name", ""))
		s.must(master.Client.Set(t.Context(), "key", "value", 0).Err())
		s.monitor(l.Nodes[0], groupOptions{downAfter: waitLimit})
		s.waitSettled(master)
		printedUndoCommandWorks(s)
	})
}

// rdbWith writes an RDB file with the given records, and with the checksum turned off.
func (s *group) rdbWith(records string) string {
	return s.tempFile("a.rdb", []byte("REDIS0009"+records+"\xff"+strings.Repeat("\x00", 8)))
}

func (s *group) contentOf(path string) []byte {
	s.t.Helper()
	content, err := os.ReadFile(path)
	s.must(err)
	return content
}

func fileWithoutManifestIsScanned(c *restoreCase) {
	const moduleKey = "\x07\x03doc\x81\x7b\x1b\x6b\x6a\xdc\xa9\x78\x00\x02\x05\x00"
	c.startRestore(c.rdbWith(moduleKey)).expectExit(exit.Refused, "data types: extratype")
	c.startRestore(c.rdbWith("\xfe\x20\x00\x01k\x01v")).expectExit(exit.Refused, "needs 33 databases")
	c.waitDigest(c.present)
	old := c.tempFile("old.rdb", []byte("REDIS0004\xfe\x00\x00\x01k\x01v\xff"))
	c.start("data", "verify", old).expectExit(exit.OK, "has no checksum")
	c.startRestore(old).expectExit(exit.OK, "restored 1 key")
}

func printedStepsBringBackTheServer(c *restoreCase) {
	const keyOfUnknownType = "\x08\x01k\x01v"
	r := c.startRestore(c.rdbWith(keyOfUnknownType)).expectExit(exit.Failed, "with a copy of", "--cancel "+c.Name)
	previous := regexp.MustCompile(`with a copy of (\S+\.rdb)`).FindStringSubmatch(r.stderr.String())[1]
	c.must(os.WriteFile(filepath.Join(c.master.Dir(), "dump.rdb"), c.contentOf(previous), 0o600))
	c.must(c.master.Restart(c.t.Context()))
	c.start("data", "restore", "--cancel", c.Name).expectExit(exit.OK)
	c.waitDigest(c.present)
}

func aofBaseIsReported(c *restoreCase) {
	c.must(c.master.Client.BgRewriteAOF(c.t.Context()).Err())
	var base string
	c.eventually("the AOF exists", waitLimit, func(context.Context) (err error) {
		for _, name := range []string{"appendonlydir/appendonly.aof.1.base.rdb", "appendonly.aof"} {
			base = filepath.Join(c.master.Dir(), name)
			if _, err = os.Stat(base); err == nil {
				break
			}
		}
		return err
	})
	c.start("data", "verify", base).expectExit(exit.OK, "first part of an AOF", "run SAVE")
	c.startRestore(base, "--dry-run").expectExit(exit.OK, "first part of an AOF", "run SAVE")
}

func maxAgeCountsOnlyUsableBackups(c *restoreCase) {
	dir := filepath.Dir(c.file)
	check := func(status int, words ...string) {
		c.t.Helper()
		c.start("data", "list", dir, "--max-age", "1h").expectExit(status, words...)
	}
	other := filepath.Join(dir, "other-20260101T000000.000Z.rdb")
	copyWith := func(fields string) {
		manifest := strings.Replace(string(c.contentOf(c.file+".json")), "}", ","+fields+"}", 1)
		c.must(os.WriteFile(other+".json", []byte(manifest), 0o600))
		c.must(os.WriteFile(other, c.contentOf(c.file), 0o600))
	}
	copyWith(`"cluster_id": "another"`)
	check(exit.OK, "several clusters")
	copyWith(`"master": "other", "time": "2999-01-01T00:00:00Z"`)
	check(exit.CheckFailed, "future date")
	copyWith(`"master": "other"`)
	check(exit.OK)
	for _, path := range []string{other, other + ".json"} {
		c.must(os.Truncate(path, 0))
		check(exit.CheckFailed, "other has no intact backup")
	}
	c.must(os.Remove(c.file + ".json"))
	check(exit.CheckFailed, "without a manifest", c.file, c.Name+" has no intact backup")
}

func linkFindsTheManifest(c *restoreCase) {
	c.must(os.WriteFile(c.file+".json", append([]byte("\ufeff"), c.contentOf(c.file+".json")...), 0o600))
	link := filepath.Join(c.t.TempDir(), filepath.Base(c.file))
	c.must(os.Symlink(c.file, link))
	c.start("data", "list", filepath.Dir(link), "--max-age", "1h").expectExit(exit.OK)
	c.start("data", "backup", c.Name, filepath.Dir(link), "--keep", "1").expectExit(exit.OK)
	c.startRestore(link, "--dry-run").expectExit(exit.OK, "of master "+c.Name)
}

func dryRunChecksTheBackup(c *restoreCase) {
	c.startRestore(c.file, "--dry-run", "--backup-dir", filepath.Join(c.file, "below-a-file")).
		expectExit(exit.Failed, "cannot write to the backup directory")
	absent := filepath.Join(c.t.TempDir(), "absent")
	c.startRestore(c.file, "--dry-run", "--backup-dir", absent).expectExit(exit.OK)
	if left, err := os.ReadDir(filepath.Dir(absent)); err != nil || len(left) > 0 {
		c.t.Errorf("the dry run left %v, %v", left, err)
	}
	if syncs, err := c.master.Info(c.t.Context(), "stats", "sync_full"); syncs != "1" {
		c.t.Errorf("got %s full resyncs, %v; want only that of the backup", syncs, err)
	}
	c.acl(c.master, "SETUSER operator on >secret +@all -psync")
	password := c.tempFile("password", []byte("secret"))
	c.startRestore(c.file, "--dry-run", "--redis-user", "operator", "--redis-password-file", password).
		expectExit(exit.Forbidden, "+psync")
}

func flagsAcceptDaysAndLeadingZeros(c *restoreCase) {
	dir := filepath.Dir(c.file)
	c.start("data", "list", dir, "--max-age", "7d").expectExit(exit.OK)
	c.start("data", "backup", c.Name, dir, "--keep", "09").expectExit(exit.OK)
	c.start("data", "backup", c.Name, dir, "--keep=-010").expectExit(exit.Usage, "--keep -10:")
}

func printedUndoCommandWorks(s *group) {
	r := s.start("data", "restore", "--yes", "--", s.Name, s.rdbWith("\x00\x01k\x01v")).
		expectExit(exit.OK, "if you need the previous data")
	args := regexp.MustCompile(`sentinelctl data restore (.*)`).FindStringSubmatch(r.stderr.String())[1]
	s.start(strings.Fields("data restore --dry-run " + strings.ReplaceAll(args, "'", ""))...).expectExit(exit.OK)
}
