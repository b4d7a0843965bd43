package node

import (
	"context"
	"crypto/sha256"
	"io"
	"maps"
	"slices"
	"time"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// digestCatchUpTimeout is how long a node waits for its state to reach the requested index.
	digestCatchUpTimeout = 3 * time.Second
	// digestRestFactor is how much longer a digest rests than it works. It limits the digest of a large
	// state to a quarter of a core, and makes it yield to failovers when the CPU is busy.
	digestRestFactor = 3
)

// readDigest describes this node's state at an index. The response has no digest unless the node is
// at that index, or the index is that of the latest Mark entry.
func (rs *raftServer) readDigest(ctx context.Context, index uint64) (*peerv1.ReadDigestResponse, error) {
	resp := &peerv1.ReadDigestResponse{Version: rs.o.Version}
	// Two nodes that have applied the same lost entries would agree, and could outvote the leader.
	if s := rs.stateAt(ctx, index); s != nil && !rs.integrity.file.get().LostCommits {
		sum := sha256.New()
		if err := raftfsm.WriteSnapshot(&pacedWriter{ctx: ctx, to: sum, resumed: time.Now()}, s); err != nil {
			return nil, err
		}
		resp.Digest = sum.Sum(nil)
	}
	record := rs.integrity.file.get()
	resp.Sources, resp.Diverged = slices.Sorted(maps.Keys(record.Sources)), record.Diverged
	return resp, nil
}

// stateAt returns the state at an index, or nil if the node does not have it. It releases the state
// of the latest Mark entry, which no later comparison needs.
func (rs *raftServer) stateAt(ctx context.Context, index uint64) *raftfsm.State {
	ctx, cancel := context.WithTimeout(ctx, digestCatchUpTimeout)
	defer cancel()
	if rs.waitApplied(ctx, index) != nil {
		return nil
	}
	s := rs.state()
	if marked := rs.fsm.marked.Load(); marked != nil && marked.Index() <= index {
		rs.fsm.marked.CompareAndSwap(marked, nil)
		if marked.Index() == index {
			return marked
		}
	}
	if s.Index() != index {
		return nil
	}
	return s
}

// pacedWriter slows down its caller by resting between writes. It fails once ctx is done.
type pacedWriter struct {
	ctx     context.Context
	to      io.Writer
	resumed time.Time
}

// Write implements io.Writer.
func (w *pacedWriter) Write(p []byte) (int, error) {
	if worked := time.Since(w.resumed); worked >= time.Millisecond {
		if !sleep(w.ctx, digestRestFactor*worked) {
			return 0, w.ctx.Err()
		}
		w.resumed = time.Now()
	}
	return w.to.Write(p)
}
