package ctl

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// An interrupt is not reported as a time that was over.
func TestAwaitIsInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	err := await(ctx, func() error {
		cancel()
		return notYet("still runs after 5s")
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v; want the interrupt", err)
	}
}

func TestRollSaysWhichMaintenanceIsLeft(t *testing.T) {
	var said strings.Builder
	r := &rolling{app: &app{stderr: &said}, limit: time.Minute}
	r.set.endpoints = sample().serve(t) // which cannot answer within a time-out of 0
	defer r.close()
	err := r.endMaintenance(t.Context(), "cache", &sentinelv1.Address{Host: "10.0.0.2", Port: 6379})
	if want := "even if another operator started it, run: sentinelctl maintenance end 10.0.0.2:6379\n"; err == nil || !strings.HasSuffix(said.String(), want) {
		t.Errorf("got %v and %q; want an error and %q", err, &said, want)
	}
}

func TestAwaitInSync(t *testing.T) {
	says := func(offset, behind int64) *sentinelv1.ExplainMasterResponse {
		return &sentinelv1.ExplainMasterResponse{PlannedCandidates: []*sentinelv1.Candidate{{
			Address: &sentinelv1.Address{Host: "10.0.0.2", Port: 6379}, OffsetBytes: offset, BehindBytes: behind,
		}}}
	}
	for _, c := range []struct {
		name        string
		first, then *sentinelv1.ExplainMasterResponse
		ends        bool
	}{
		{"it has what the master had, and writes go on", says(900, 100), says(1000, 70), true},
		{"an old acknowledgement told its lag, and writes have ended", says(1000, 400), says(1000, 0), true},
		{"it still lacks some of what the master had", says(900, 100), says(960, 10), false},
		{"its lag is not known", says(1000, -1), says(2000, -1), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := &cluster{masters: []*sentinelv1.Master{{Name: "m"}}, explain: c.then}
			nodes.explainOnce.Store(c.first)
			a := &app{}
			a.set.endpoints, a.set.timeout = nodes.serve(t), time.Minute
			defer a.close()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			asked := 0
			_, err := a.awaitInSync(ctx, "m", func(string) bool {
				if asked++; asked == 3 {
					cancel()
				}
				return true
			})
			if ended := err == nil && asked == 2; ended != c.ends || !c.ends && !errors.Is(err, context.Canceled) {
				t.Errorf("got %v after %d answers; want an end with the second: %v", err, asked, c.ends)
			}
		})
	}
}
