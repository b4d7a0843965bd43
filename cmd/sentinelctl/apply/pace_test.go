package apply

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/applyplan"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestMastersWithAShortDownAfterAreAddedInSmallerBursts(t *testing.T) {
	for downAfterMs, concurrency := range map[int64]int{1000: cautiousConcurrency, 30000: maxConcurrentChanges} {
		synctest.Test(t, func(t *testing.T) {
			changes := make([]*applyplan.Change, 1+maxConcurrentChanges)
			for i := range changes {
				changes[i] = &applyplan.Change{Action: "add", Request: &sentinelv1.MonitorMasterRequest{
					Options: &sentinelv1.MasterOptions{DownAfterMs: &downAfterMs},
				}}
			}
			takesASecond := func(context.Context, *applyplan.Change, bool) (bool, error) {
				time.Sleep(time.Second)
				return true, nil
			}
			began := time.Now()
			(&Applier{Console: &console.Console{Err: io.Discard}}).attemptAll(t.Context(), takesASecond, changes, false)
			want := time.Duration(1+maxConcurrentChanges/concurrency) * time.Second
			if took := time.Since(began); took != want {
				t.Errorf("down-after %d: the changes took %v; want %v", downAfterMs, took, want)
			}
		})
	}
}
