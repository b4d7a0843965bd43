package pod

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// position is the place of a volume's data in the replication stream. Redis forgets it when it restarts from an AOF, and
// the nodes forget it when the group is removed, so each pod of a shared group records it on its volume.
type position struct {
	ReplID string `json:"repl_id"`
	Offset int64  `json:"offset"`
	// Master is set if the pod was the master at its last probe.
	Master bool `json:"master"`
	// Exact is set if the volume has no writes beyond Offset. Otherwise it may have those of up to
	// [detector.LongestTail].
	Exact bool `json:"exact"`
	// Ahead is set once a comparison has shown that the volume has writes that the master never received. Later
	// comparisons could miss that, because the pods remember only their last promotions.
	Ahead bool `json:"ahead,omitempty"`
	// Promotions lists the last promotions that the pod or its masters have seen, oldest first.
	Promotions []promotion `json:"promotions"`
}

// promotion is the start of the replication history ReplID from the data of the history Parent.
type promotion struct {
	ReplID string `json:"repl_id"`
	Parent string `json:"parent"`
	// ParentOffset is the offset of that data in Parent, and an upper limit if the pod has missed the promotion. The offsets
	// after Start are writes of the new history. Start is -1 if offsets cannot show whether there are any.
	Start        int64 `json:"start"`
	ParentOffset int64 `json:"parent_offset"`
}

const (
	maxPromotions = 16
	// recordTimeout limits the time that a probe or the stop hook spends on the position.
	recordTimeout = time.Second
)

func (p *position) isCrashedMaster() bool { return p.Master && !p.Exact }

// addPromotionsOf remembers the promotions of other, which may be nil.
func (p *position) addPromotionsOf(other *position) {
	if other == nil {
		return
	}
	for _, seen := range other.Promotions {
		p.addPromotion(seen)
	}
}

// addPromotion remembers a promotion, unless the start of that history is already known.
func (p *position) addPromotion(next promotion) {
	if !slices.ContainsFunc(p.Promotions, func(known promotion) bool { return known.ReplID == next.ReplID }) {
		p.Promotions = append(p.Promotions, next)
		p.Promotions = p.Promotions[max(0, len(p.Promotions)-maxPromotions):]
	}
}

// tryRecordPosition records and publishes the position of the pod at addr. It only warns if it fails, because a record
// that falls behind the AOF is ignored later.
func (h *Hooks) tryRecordPosition(ctx context.Context, addr string) {
	if h.Group.File == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	own, err := h.dialRedis(addr)
	if err == nil {
		defer func() { _ = own.Close() }()
		err = dataFilesOf(redisConf()).recordPosition(ctx, own, h.readSibling)
	}
	if err != nil {
		h.Console.Noticef("warning: could not record the replication offset of the volume: %v", err)
	}
}

// podReader reads another pod of the group.
type podReader func(context.Context, *sentinelv1.Address) sibling

// recordPosition records and publishes the position of the Redis at own.
func (f dataFiles) recordPosition(ctx context.Context, own *redis.Client, readPod podReader) error {
	info, err := readInfo(ctx, own)
	if err != nil || info.Loading {
		return err
	}
	if info.AOFComplete && (info.Role == raftfsm.RoleMaster || info.InSync()) {
		err = f.advancePosition(ctx, info, readPod)
	}
	return errors.Join(err, publishPosition(ctx, own, f.readPosition()))
}

// advancePosition records the position that info reports. After a change of history, a replica also copies the promotions
// that its master has seen, because the master's volume may be unavailable when they are needed.
func (f dataFiles) advancePosition(ctx context.Context, info *detector.Info, readPod podReader) error {
	previous := f.readPosition()
	next := nextPosition(previous, info)
	if !next.Master && (previous == nil || previous.ReplID != next.ReplID) {
		master := readPod(ctx, &sentinelv1.Address{Host: info.MasterHost, Port: uint32(info.MasterPort)})
		if master.err != nil {
			return master.err
		}
		next.addPromotionsOf(master.currentPosition())
	}
	return f.writePosition(next)
}

// nextPosition returns the position that info reports, with the promotions of the previous record, which may be nil.
func nextPosition(previous *position, info *detector.Info) *position {
	next := &position{ReplID: info.ReplID, Offset: info.Offset, Master: info.Role == raftfsm.RoleMaster}
	next.addPromotionsOf(previous)
	// Redis names the true parent only if it has a backlog, which is lost in a restart and expires without replicas.
	switch namesParent := info.BacklogFrom > 0 && info.History().PromotedFrom(info.ReplID2); {
	case namesParent:
		at := info.SecondOffset - 1
		next.addPromotion(promotion{ReplID: info.ReplID, Parent: info.ReplID2, Start: at, ParentOffset: at})
	case next.Master && previous != nil && previous.ReplID != info.ReplID:
		next.addPromotion(
			promotion{ReplID: info.ReplID, Parent: previous.ReplID, Start: -1, ParentOffset: previous.Offset},
		)
	}
	return next
}

// readPosition returns the recorded position, or nil if there is no readable record.
func (f dataFiles) readPosition() *position {
	content, _ := os.ReadFile(f.position)
	return parsePosition(content)
}

// writePosition replaces the record atomically, because a probe may be killed or may overlap with the stop hook. It
// syncs only a record that protects the volume, because a busy disk would otherwise delay every probe. A record that a
// power failure damages or leaves outdated is ignored.
func (f dataFiles) writePosition(p *position) error {
	content, err := json.Marshal(p)
	if err != nil {
		return err
	}
	if p.Ahead {
		return writeFile(f.position, bytes.NewReader(content))
	}
	tmp, err := os.CreateTemp(filepath.Dir(f.position), filepath.Base(f.position)+".*")
	if err != nil {
		return err
	}
	_, err = tmp.Write(content)
	if err = errors.Join(err, tmp.Close()); err != nil {
		return errors.Join(err, os.Remove(tmp.Name()))
	}
	return os.Rename(tmp.Name(), f.position)
}

func parsePosition(content []byte) *position {
	var p position
	if err := json.Unmarshal(content, &p); err != nil || p.ReplID == "" {
		return nil
	}
	return &p
}

// checkPosition corrects the record before Redis starts, or deletes it if it does not describe the AOF.
func (f dataFiles) checkPosition() error {
	p, recordedAt, writtenAt := f.readPosition(), modifiedAt(f.position), f.aofModifiedAt()
	if p == nil || !f.appendOnly || writtenAt.IsZero() || writtenAt.Sub(recordedAt) > detector.LongestTail {
		return os.RemoveAll(f.position)
	}
	p.Exact = p.Exact && !writtenAt.After(recordedAt)

	// The RDB file that Redis saves when it shuts down has the final position.
	savedAt := modifiedAt(f.rdb)
	saved, err := rdbfile.ReadHeader(f.rdb)
	isFinal := !savedAt.Before(recordedAt) && !savedAt.Before(writtenAt) && saved.ReplOffset >= p.Offset
	if err == nil && isFinal && saved.ReplID != "" {
		if saved.ReplID != p.ReplID { // A switchover came after the last probe.
			p.addPromotion(promotion{
				ReplID: saved.ReplID, Parent: p.ReplID, Start: p.Offset, ParentOffset: saved.ReplOffset,
			})
		}
		p.ReplID, p.Offset, p.Exact = saved.ReplID, saved.ReplOffset, true
	}
	return f.writePosition(p)
}

// aofModifiedAt returns the time of the last write to the AOF, or the zero time if there is no AOF.
func (f dataFiles) aofModifiedAt() time.Time {
	last := modifiedAt(f.aof)
	for _, part := range f.aofParts() {
		// Redis 8 rewrites the manifest when it starts and stops.
		if at := modifiedAt(part); at.After(last) && filepath.Ext(part) != ".manifest" {
			last = at
		}
	}
	return last
}

// modifiedAt returns the modification time of a file, or the zero time if it does not exist.
func modifiedAt(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
