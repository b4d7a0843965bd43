package node

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// raiseLevelRetryDelay is the pause after the feature level could not be raised.
const raiseLevelRetryDelay = time.Second

// raiseFeatureLevel ends an upgrade: the leader raises the cluster's feature level, without a command, once every member supports a higher one. The level
// never falls.
func (lr *leaderRole) raiseFeatureLevel(ctx context.Context, r *raft.Raft, l *leadership) error {
	for {
		changed := lr.server.changed()
		s := lr.server.state()
		if s.FeatureLevel() >= raftfsm.Level {
			return nil // this build supports no higher one
		}
		retry := (<-chan time.Time)(nil)
		if level := s.SupportedLevel(); level > s.FeatureLevel() {
			err := lr.proposeFeatureLevel(ctx, l, level)
			if err == nil {
				lr.log.Info("feature level raised", "from", s.FeatureLevel(), "to", level)
				_, _ = lr.commitMark(ctx, r, l.term) // if it fails, the next leadership begins with such a Mark
				continue
			}
			if ctx.Err() == nil {
				lr.log.Info("feature level not raised", "to", level, "error", err)
			}
			changed, retry = nil, time.After(raiseLevelRetryDelay) // a refusal is an entry, and closes changed too
		}
		select {
		case <-ctx.Done():
			return nil
		case <-retry:
		case <-changed:
		}
	}
}

func (lr *leaderRole) proposeFeatureLevel(ctx context.Context, l *leadership, level uint32) error {
	res, err := lr.proposeIn(ctx, l.term, &raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: level}},
	})
	if err != nil {
		return err
	}
	return res.Err()
}
