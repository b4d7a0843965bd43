package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// CommittedMasters returns all masters by name, as confirmed by the leader. It fails if there is no
// leader.
func (s *Session) CommittedMasters(ctx context.Context) (map[string]*sentinelv1.Master, error) {
	r := s.LeaderReader()
	list, err := r.Masters(ctx)
	if err != nil {
		return nil, err
	}
	if r.IsLocal() {
		return nil, exit.With(exit.Unreachable, fmt.Errorf("no leader is available; nothing was changed"))
	}
	out := map[string]*sentinelv1.Master{}
	for _, m := range list.GetMasters() {
		out[m.GetName()] = m
	}
	return out, nil
}

// CommittedMaster returns a master as confirmed by the leader, because a node's local state may
// name a former master. It fails if there is no leader, or if a failover has not switched the
// master yet.
func (s *Session) CommittedMaster(ctx context.Context, name string) (*sentinelv1.Master, error) {
	m, err := s.LeaderMaster(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := CheckSwitched(m); err != nil {
		return nil, err
	}
	return m, nil
}

// ErrNoLeader means that a node responded, but no leader confirmed its state.
var ErrNoLeader = exit.With(exit.Unreachable, errors.New("no leader is known; nothing was changed"))

// LeaderMaster returns a master as confirmed by the leader, even during a failover. If there is no
// leader, it returns [ErrNoLeader].
func (s *Session) LeaderMaster(ctx context.Context, name string) (*sentinelv1.Master, error) {
	r := s.LeaderReader()
	resp, err := r.Master(ctx, name)
	if err != nil {
		return nil, err
	}
	if r.IsLocal() {
		return nil, ErrNoLeader
	}
	return resp.GetMaster(), nil
}

// CheckSwitched refuses a master with a failover that has not switched the master yet.
func CheckSwitched(m *sentinelv1.Master) error {
	if f := m.GetFailover(); f != nil && f.GetSwitchedAt() == nil {
		return exit.With(exit.Refused, fmt.Errorf("a failover of %s is in progress; nothing was changed. "+
			"Run the command again when the failover has finished", m.GetName()))
	}
	return nil
}

// CurrentSettings reads the cluster-wide settings from the leader, even with --local. It falls back
// to the node's local state if no leader responds.
func (s *Session) CurrentSettings(ctx context.Context) (*sentinelv1.GetSettingsResponse, error) {
	return s.LeaderReader().Settings(ctx)
}

// CurrentZones is like [Session.CurrentSettings], but reads the zones.
func (s *Session) CurrentZones(ctx context.Context) (*sentinelv1.ListZonesResponse, error) {
	return s.LeaderReader().Zones(ctx)
}
