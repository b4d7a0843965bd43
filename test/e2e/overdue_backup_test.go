package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const notRecorded = "the cluster has not recorded it"

// TestBackupThatARotationBreaksIsNoticed leaves a backup job with the old Redis password.
func TestBackupThatARotationBreaksIsNoticed(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", rotationGroup)
	const warning = sentinelv1.Severity_SEVERITY_WARNING
	host, err := os.Hostname()
	s.must(err)
	job := []string{
		"data", "backup", s.Name, t.TempDir(), "--redis-password-file", s.tempFile("password", []byte(oldSecret)),
	}
	file := filepath.Join(t.TempDir(), "state.backup")
	s.start("status", "--verbose").expectExit(exit.OK, "none recorded")
	s.start("backup", filepath.Join(file, "no-directory")).expectExit(exit.Failed)
	for range 3 {
		s.start(job...).expectExit(exit.OK)
		s.start("backup", file, "--force").expectExit(exit.OK)
	}

	r := rotation{s, redisacl.DefaultUser}
	r.begin(exit.OK, "/etc/default/sentineld-data-backup-m")
	s.waitSeverity(warning, "rotation_unfinished", "user default")
	s.start("rotate-password", s.Name, "--redis-account", r.account, "--dismiss").expectExit(exit.OK, "dismissed")
	s.checkStatusOmits("rotation")
	r.begin(exit.OK)
	s.start("status").expectExit(exit.OK, "--finish")
	r.useNewPassword()
	r.finish(exit.OK, "/etc/default/sentineld-data-backup-m")
	r.begin(exit.OK)
	s.checkStatusOmits("rotation")

	s.start(job...).expectExit(exit.Forbidden)
	s.waitSeverity(warning, "data_backup_overdue", host, "sentinelctl data backup --dismiss m")
	s.waitSeverity(warning, "state_backup_overdue", host, "sentinelctl backup --dismiss")
	s.start("status", "--verbose").expectExit(exit.OK, "data backup is overdue", "Z on "+host)
	s.start("doctor").expectExit(exit.OK, "data_backup_overdue", "state_backup_overdue")
	status, err := s.follower().Cluster.GetStatus(t.Context(), &sentinelv1.GetStatusRequest{})
	s.must(err)
	if b := status.GetBackups(); len(b) != 2 || b[0].GetCount() != 3 || b[1].GetCount() != 3 {
		t.Errorf("got the backups %v; want three successes of each kind", b)
	}
	metrics := metricsOf(t.Context(), s.follower())
	for _, want := range []string{
		`code="data_backup_overdue",master="m"`, `backup_last_success_timestamp_seconds{kind="data",master="m"}`,
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics do not contain %s", want)
		}
	}

	s.start("data", "backup", "--dismiss", "other").expectExit(exit.Refused, "other")
	s.start("data", "backup", "--dismiss", s.Name).expectExit(exit.OK, "dismissed")
	s.start("backup", "--dismiss", file).expectExit(exit.Usage)
	s.start("backup", "--dismiss").expectExit(exit.OK, "dismissed")
	s.checkStatusOmits("overdue")
}

// checkStatusOmits checks the leader's status, which has applied every confirmed change.
func (s *group) checkStatusOmits(word string) {
	s.t.Helper()
	if out := s.ctl(s.leader(), exit.OK, "status"); strings.Contains(out, word) {
		s.t.Errorf("status prints %q:\n%s", word, out)
	}
}

func TestBackupSucceedsIfItCannotBeRecorded(t *testing.T) {
	tier.Extended(t)
	s := newLab(t).newGroup("m", groupOptions{})
	job := []string{
		"data", "backup", s.Name, "-", "--user", "backup", "--password-file", s.tempFile("password", []byte("door")),
	}
	s.start("user", "set", "backup", "on", ">door", "+sentinel|get-master-addr-by-name").expectExit(exit.OK)
	n := s.leader()
	if out := s.ctl(n, exit.OK, job...); !strings.Contains(out, notRecorded) || !strings.Contains(out, "flushconfig") {
		t.Errorf("without the permission, the backup printed %q; want a warning that names it", out)
	}
	s.ctl(n, exit.OK, "user", "set", "backup", "+sentinel|flushconfig")
	if out := s.ctl(n, exit.OK, job...); strings.Contains(out, notRecorded) {
		t.Errorf("with the permission, the backup printed %q; want no warning", out)
	}
	s.start("status", "--verbose").expectExit(exit.OK, "Z on ")

	s.must(s.follower().Kill())
	s.must(n.Kill())
	began := time.Now()
	s.start("backup", filepath.Join(t.TempDir(), "state.backup"), "--local", "--timeout", "1m").
		expectExit(exit.OK, notRecorded)
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("without a leader, the backup took %v; it must not wait for the timeout", took)
	}
}
