package inventory

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

type (
	instance    = sentinelv1.Instance
	observation = sentinelv1.Observation
	request     = sentinelv1.ListInstancesRequest
)

func healthyReplica() *instance {
	return &instance{Role: sentinelv1.Role_ROLE_REPLICA, Observation: &observation{
		Connected: true, InfoAgeMs: 9000, PingPendingMs: -1, Version: "7.2.4", ValkeyVersion: "8.1.1",
		Keys: new(int64(0)), Follows: &sentinelv1.Address{Host: "10.0.0.1", Port: 6379}, LinkUp: true,
	}}
}

func TestSummaryHasOnlyCurrentValues(t *testing.T) {
	info := &detector.Info{UsedMemory: 100, Clients: detector.Clients{Connected: 3}}
	for _, tt := range []struct {
		state        string
		current, lag bool
		change       func(*instance, *observation)
	}{
		{"ok", true, true, func(*instance, *observation) {}},
		{"ok", true, false, func(_ *instance, o *observation) { o.LagBytes = -1 }},
		{"link-down", true, false, func(_ *instance, o *observation) { o.LinkUp = false }},
		{"loading", true, false, func(_ *instance, o *observation) { o.Loading, o.LinkUp = true, false }},
		{"wrong-role", true, false, func(_ *instance, o *observation) { o.Follows, o.LinkUp = nil, false }},
		{"error", true, true, func(_ *instance, o *observation) { o.LastError = "BUSY" }},
		{"quarantined", true, false, func(in *instance, o *observation) {
			in.Quarantine, o.LinkUp = &sentinelv1.Quarantine{}, false
		}},
		{"sdown", false, false, func(_ *instance, o *observation) { o.Down = true }},
		{"sdown", false, false, func(in *instance, o *observation) {
			in.Maintenance, o.Down = &sentinelv1.Pause{}, true
		}},
		{"disconnected", false, false, func(_ *instance, o *observation) { o.Connected = false }},
		{"silent", false, false, func(_ *instance, o *observation) { o.PingPendingMs = 6000 }},
		{"auth-rejected", false, false, func(_ *instance, o *observation) { o.AuthRejected = true }},
		{"unknown", false, false, func(_ *instance, o *observation) { o.InfoAgeMs = 60_000 }},
		{"unknown", false, false, func(_ *instance, o *observation) { o.InfoAgeMs = -1 }},
		{"unknown", false, false, func(in *instance, _ *observation) { in.Observation = nil }},
		{"sdown", false, false, func(in *instance, _ *observation) {
			in.Observation, in.Votes = nil, []*sentinelv1.Vote{{Counts: true}}
		}},
	} {
		in := healthyReplica()
		tt.change(in, in.GetObservation())
		in.State = State(in, detector.Observation{Info: info}, time.Time{})
		s := Summarize("m", in, &observation{Connected: true}, info)
		for _, known := range []bool{
			s.Keys != nil, s.UsedMemoryBytes != nil, s.MaxMemoryBytes != nil, s.Clients != nil, s.InfoAgeMs != nil,
			s.GetRelease() == "Valkey 8.1.1",
		} {
			if s.GetState() != tt.state || known != tt.current || (s.LagBytes != nil) != tt.lag {
				t.Fatalf("%v: got %v; want %+v", in, s, tt)
			}
		}
	}
	s := Summarize("m", healthyReplica(), &observation{Down: true}, &detector.Info{})
	if s.LagBytes != nil || s.UsedMemoryBytes != nil || s.MaxMemoryBytes != nil || s.Clients != nil {
		t.Errorf("with a dead master and an incomplete INFO: got %v", s)
	}
}

func TestStateOfReplicationDependsOnTheReading(t *testing.T) {
	switchedAt := time.Unix(1000, 0)
	before, after := switchedAt.Add(-time.Second), switchedAt.Add(time.Second)
	promoted, unlinked := healthyReplica(), healthyReplica()
	promoted.Role, unlinked.Observation.LinkUp = sentinelv1.Role_ROLE_MASTER, false
	for _, tt := range []struct {
		in   *instance
		seen detector.Observation
		want string
	}{
		{promoted, detector.Observation{InfoAt: before}, "unknown"},
		{promoted, detector.Observation{InfoAt: after}, "wrong-role"},
		{healthyReplica(), detector.Observation{InfoAt: before}, "ok"},
		{unlinked, detector.Observation{InfoAt: after, Info: &detector.Info{SyncInProgress: true}}, "syncing"},
	} {
		if got := State(tt.in, tt.seen, switchedAt); got != tt.want {
			t.Errorf("%v: got %s, want %s", tt.in, got, tt.want)
		}
	}
}

func TestFilterSelectsInstancesAndRejectsUnknownNames(t *testing.T) {
	all := []Location{
		{Master: "a", Host: "10.0.0.2", Zone: "west"},
		{Master: "a", Host: "10.0.0.1", Zone: "east"},
		{Master: "b", Host: "db.example", IP: "10.0.0.1", Zone: "east"},
		{Master: "b", Host: "::1"},
	}
	lookup := func(_ context.Context, name string) ([]string, error) {
		if name == "two" {
			return []string{"10.0.0.2"}, nil
		}
		return nil, errors.New("no such host")
	}
	for _, tt := range []struct {
		q    *request
		want string
	}{
		{&request{}, "10.0.0.2 10.0.0.1 db.example ::1"},
		{&request{Names: []string{"b", "b"}}, "db.example ::1"},
		{&request{Hosts: []string{"10.0.0.1"}}, "10.0.0.1 db.example"},
		{&request{Hosts: []string{"DB.example.", "two", "0:0::1"}}, "10.0.0.2 db.example ::1"},
		{&request{Names: []string{"a"}, Zone: "east"}, "10.0.0.1"},
		{&request{Names: []string{"b"}, Zone: "west"}, ""},
		{&request{Names: []string{"a", "c"}}, `no master named "c"`},
		{&request{Hosts: []string{"two", "three"}}, `no monitored master has an instance on "three"`},
		{&request{Hosts: []string{"two:1"}}, `host: "two:1": expected an IP address or a host name, without a port`},
		{&request{Hosts: make([]string, 257)}, "hosts: 257 hosts were given; the limit is 256"},
		{&request{Zone: "East"}, `no instance is in zone "East"; the zones with instances are east, west`},
	} {
		f, err := NewFilter(t.Context(), tt.q, lookup)
		if err == nil {
			err = f.Check(slices.Values(all))
		}
		var hosts []string
		for _, l := range all {
			if err == nil && f.Has(l) {
				hosts = append(hosts, l.Host)
			}
		}
		got := strings.Join(hosts, " ")
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%v: got %q, want %q", tt.q, got, tt.want)
		}
	}
}
