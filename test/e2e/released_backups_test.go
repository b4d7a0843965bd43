package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// TestBackupsOfReleasedVersionsCanBeRestored restores the backups of released versions, one after the other.
func TestBackupsOfReleasedVersionsCanBeRestored(t *testing.T) {
	tier.Extended(t)
	files, err := filepath.Glob(filepath.Join("..", "..", "raftfsm", "node", "testdata", "v*.backup"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found no backups of released versions: %v", err)
	}
	l := newLab(t, "cluster-name kept")
	for _, file := range files {
		path, err := filepath.Abs(file)
		l.must(err)
		l.eventually("the cluster is ready for a restore", waitLimit, func(context.Context) error {
			code, out, errs := execute(t, paths.ctl, "restore", path, "--replace", "--yes",
				"--endpoints="+l.Nodes[0].GRPCAddr())
			if code != 0 {
				return errors.New(errs)
			}
			if !strings.HasPrefix(out, "restored: 1 master ") {
				t.Errorf("%s: got %s; want one master restored", file, out)
			}
			if filepath.Base(file) >= "v0.6" && !strings.Contains(errs, "restored user ada") {
				t.Errorf("%s: the user ada was not restored: %s", file, errs)
			}
			return nil
		})
		// The next backup has the same user.
		if code, _, errs := execute(t, paths.ctl, "user", "remove", "ada",
			"--endpoints="+l.Nodes[0].GRPCAddr()); code != 0 && filepath.Base(file) >= "v0.6" {
			t.Fatalf("user ada is not removed: %s", errs)
		}
		r, err := l.Nodes[0].Masters.GetMaster(t.Context(), &sentinelv1.GetMasterRequest{Name: "mymaster"})
		if m := r.GetMaster(); err != nil || m.GetAddress().GetPort() != 36002 || len(m.GetInstances()) != 2 ||
			m.GetPause() == nil {
			t.Errorf("%s: got %v, %v; want a paused master at port 36002 with one replica, and no error", file, m, err)
		}
	}
}
