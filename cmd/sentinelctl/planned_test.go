package main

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
	err := r.endMaintenance(t.Context(), &sentinelv1.Address{Host: "10.0.0.2", Port: 6379})
	if want := "up to 1m0s; end that by: sentinelctl maintenance end 10.0.0.2:6379\n"; err == nil || !strings.HasSuffix(said.String(), want) {
		t.Errorf("got %v and %q; want an error and %q", err, &said, want)
	}
}
