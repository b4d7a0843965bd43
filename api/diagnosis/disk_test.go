package diagnosis

import (
	"slices"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/test/fakenode"
)

func TestSlowFsyncWarningNeedsEnoughWrites(t *testing.T) {
	for _, c := range []struct {
		name    string
		median  time.Duration
		samples int
		want    []string
	}{
		{"few slow writes", 23 * time.Millisecond, 31, nil},
		{"enough slow writes", 23 * time.Millisecond, 32, []string{"fsync_slow"}},
		{"few writes that endanger elections", 2 * time.Second, 3, []string{"fsync_too_slow"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t, nil)
			h.node.Set(func(b *fakenode.Behavior) { b.Status.FsyncP50, b.Status.FsyncSamples = c.median, c.samples })
			diagnosis, _, err := h.diagnose(t.Context(), t, &sentinelv1.DiagnoseRequest{})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, f := range diagnosis.GetFindings() {
				if strings.HasPrefix(f.GetCode(), "fsync_") {
					got = append(got, f.GetCode())
				}
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("got findings %q, want %q", got, c.want)
			}
		})
	}
}
