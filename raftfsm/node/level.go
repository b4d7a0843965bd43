package node

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// raiseLevelRetryDelay is the delay after a failed attempt to raise the feature level.
const raiseLevelRetryDelay = time.Second

// raiseFeatureLevel completes a rolling upgrade. It automatically raises the cluster's feature
// level whenever every member supports a higher one, and never lowers it. It returns when the level
// is the highest that this build supports, or when ctx is done.
func (lr *leaderRole) raiseFeatureLevel(ctx context.Context, r *raft.Raft, l *leadership) error {
	for {
		changed := lr.server.changed()
		s := lr.server.state()
		if s.FeatureLevel() >= raftfsm.Level {
			return nil // this build supports no higher level
		}
		retry := (<-chan time.Time)(nil)
		if level := s.SupportedLevel(); level > s.FeatureLevel() {
			err := lr.proposeFeatureLevel(ctx, l, level)
			if err == nil {
				lr.log.Info("feature level raised", "from", s.FeatureLevel(), "to", level)
				// If this Mark fails, the next leadership commits one with the new level.
				_, _ = lr.commitMark(ctx, r, l.term)
				continue
			}
			if ctx.Err() == nil {
				lr.log.Info("feature level not raised", "to", level, "error", err)
			}
			// Wait only for the timer. A refused command is a log entry too, and closes changed.
			changed, retry = nil, time.After(raiseLevelRetryDelay)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-retry:
		case <-changed:
		}
	}
}

// proposeFeatureLevel commits a new feature level. A refusal by the state machine is returned as an
// error.
func (lr *leaderRole) proposeFeatureLevel(ctx context.Context, l *leadership, level uint32) error {
	res, err := lr.proposeIn(ctx, l.term, &raftlogv1.Command{
		Op: &raftlogv1.Command_SetFeatureLevel{SetFeatureLevel: &raftlogv1.SetFeatureLevel{Level: level}},
	})
	if err != nil {
		return err
	}
	return res.Err()
}
