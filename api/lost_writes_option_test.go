package api

import (
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/raftsentinel/raftsentinel/config/options"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestKeepLostWritesChangesOnlyOnRequest(t *testing.T) {
	type request = sentinelv1.UpdateMasterRequest
	mask := &fieldmaskpb.FieldMask{Paths: []string{"keep_lost_writes"}}
	sendBack := func(*request) {}
	sendBackMasked := func(q *request) { q.UpdateMask = mask }
	turn := func(on bool) func(*request) { return func(q *request) { q.Options.KeepLostWrites = &on } }
	only := func(value string) func(*request) {
		return func(q *request) {
			q.Options, q.UpdateMask = &sentinelv1.MasterOptions{}, mask
			options.Put(q.GetOptions(), raftfsm.Options{KeepLostWrites: value}, raftfsm.KeepLostWritesOption)
		}
	}
	quarantine := func(on bool) func(*request) { return func(q *request) { q.Options.Quarantine = &on } }
	type step struct {
		edit     func(*request) // It gets the options of the last response.
		want     string
		warnings int
	}
	for level, steps := range map[uint32][]step{
		14: {
			{sendBack, "off (default)", 0},
			{turn(true), "on", 0},
			{only(""), "off (default)", 0},
			{only("off"), "off (default)", 1},
		},
		15: {
			{sendBack, "on (default)", 0},
			{sendBackMasked, "on (default)", 0},
			{quarantine(false), "off (default)", 0},
			{quarantine(true), "on (default)", 0},
			{turn(false), "off", 0},
			{sendBack, "off", 0},
			{only(""), "on (default)", 0},
			{only("on"), "on", 0},
		},
	} {
		r := newHarnessOn(t, newTestNodeAt(t, level))
		last := r.monitor(t, "m", "10.0.0.1").GetMaster()
		for i, s := range steps {
			q := &request{Name: "m", Options: last.GetOptions()}
			s.edit(q)
			resp, err := r.admin.UpdateMaster(t.Context(), q)
			if err != nil {
				t.Fatalf("level %d, step %d: %v", level, i, err)
			}
			last = resp.GetMaster()
			got := options.Get(last.GetOptions(), raftfsm.KeepLostWritesOption)
			if got != s.want || len(resp.GetWarnings()) != s.warnings {
				t.Errorf("level %d, step %d: got %q, %q; want %q and %d warnings", level, i, got, resp.GetWarnings(),
					s.want, s.warnings)
			}
		}
	}
}
