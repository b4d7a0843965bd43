package pod

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/rdbfile"
	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/failover/discard"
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
	// [discard.LongestTail].
	Exact bool `json:"exact"`
	// Promotions lists the last promotions that the pod has seen, oldest first.
	Promotions []promotion `json:"promotions"`
}

// promotion is the start of the replication history ReplID, which shares the writes up to Offset with its Parent.
type promotion struct {
	ReplID string `json:"repl_id"`
	Parent string `json:"parent"`
	Offset int64  `json:"offset"`
}

const (
	maxPromotions = 16
	// recordTimeout limits the time that a probe or the stop hook spends on reading the position.
	recordTimeout = time.Second
	// positionSetting is the Redis setting through which a pod shows its position to the other pods. Every
	// version has it, and it has no effect in a container.
	positionSetting = "syslog-ident"
)

// addPromotion remembers a promotion, unless the start of that history is already known.
func (p *position) addPromotion(next promotion) {
	if !slices.ContainsFunc(p.Promotions, func(known promotion) bool { return known.ReplID == next.ReplID }) {
		p.Promotions = append(p.Promotions, next)
		p.Promotions = p.Promotions[max(0, len(p.Promotions)-maxPromotions):]
	}
}

// tryRecordPosition only warns if the position of the pod at addr cannot be recorded. A record that falls behind
// the AOF is ignored later.
func (h *Hooks) tryRecordPosition(ctx context.Context, addr string) {
	if h.Group.File == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	if err := h.recordPosition(ctx, addr); err != nil {
		h.Console.Noticef("warning: could not record the replication offset on the volume: %v", err)
	}
}

func (h *Hooks) recordPosition(ctx context.Context, addr string) error {
	own, err := h.dialRedis(addr)
	if err != nil {
		return err
	}
	defer func() { _ = own.Close() }()
	info, err := readInfo(ctx, own)
	if err != nil {
		return err
	}
	return dataFilesOf(redisConf()).recordPosition(info)
}

// recordPosition stores the position that info reports, if it describes the data in the AOF.
func (f dataFiles) recordPosition(info *detector.Info) error {
	isMaster := info.Role == raftfsm.RoleMaster
	if !info.AOFComplete || !isMaster && !info.InSync() {
		return nil
	}
	next := position{ReplID: info.ReplID, Offset: info.Offset, Master: isMaster}
	if previous := f.readPosition(); previous != nil {
		next.Promotions = previous.Promotions
	}
	if info.History().PromotedFrom(info.ReplID2) {
		next.addPromotion(promotion{ReplID: info.ReplID, Parent: info.ReplID2, Offset: info.SecondOffset - 1})
	}
	return f.writePosition(&next)
}

// readPosition returns the recorded position, or nil if there is no readable record.
func (f dataFiles) readPosition() *position {
	content, _ := os.ReadFile(f.position)
	return parsePosition(content)
}

// writePosition does not sync the file, because a busy disk would delay the probe. A record that a power failure
// damages or leaves outdated is ignored.
func (f dataFiles) writePosition(p *position) error {
	content, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return os.WriteFile(f.position, content, 0o600)
}

func parsePosition(content []byte) *position {
	var p position
	if err := json.Unmarshal(content, &p); err != nil || p.ReplID == "" {
		return nil
	}
	return &p
}

// positionAtStart returns the position of the data that Redis is about to load, or nil if it is unknown. It also
// updates the record, because Redis may replace the RDB file before it gets a role.
func (f dataFiles) positionAtStart() (*position, error) {
	p, recordedAt, writtenAt := f.readPosition(), modifiedAt(f.position), f.aofModifiedAt()
	if p == nil || !f.appendOnly || writtenAt.IsZero() || writtenAt.Sub(recordedAt) > discard.LongestTail {
		return nil, os.RemoveAll(f.position)
	}
	p.Exact = p.Exact && !writtenAt.After(recordedAt)

	// The RDB file that Redis saves when it shuts down has the final position.
	savedAt := modifiedAt(f.rdb)
	saved, err := rdbfile.ReadHeader(f.rdb)
	isFinal := !savedAt.Before(recordedAt) && !savedAt.Before(writtenAt) && saved.ReplOffset >= p.Offset
	if err == nil && isFinal && saved.ReplID != "" {
		if saved.ReplID != p.ReplID { // A switchover came after the last probe, at or before the final offset.
			p.addPromotion(promotion{ReplID: saved.ReplID, Parent: p.ReplID, Offset: saved.ReplOffset})
		}
		p.ReplID, p.Offset, p.Exact = saved.ReplID, saved.ReplOffset, true
	}
	if !p.Exact {
		return p, nil // Rewriting the record would hide how far it is behind the AOF.
	}
	return p, f.writePosition(p)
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

// positionDirective returns the line of redis.conf that publishes the volume's position, or "" if that is unknown.
func (h *Hooks) positionDirective(f dataFiles) string {
	if h.Group.File == "" {
		return ""
	}
	p, writeErr := f.positionAtStart()
	content, err := json.Marshal(p)
	if err := errors.Join(writeErr, err); err != nil {
		h.Console.Noticef("warning: ignoring the replication offset on the volume: %v", err)
		return ""
	}
	if p == nil {
		return ""
	}
	return positionSetting + " " + base64.StdEncoding.EncodeToString(content) + "\n"
}

// publishedPosition returns the position that a pod had at its start. It returns nil if that is unknown, or if the pod
// has been given a role since, which may have changed its data.
func publishedPosition(ctx context.Context, c *redis.Client) (*position, error) {
	settings, err := c.ConfigGet(ctx, positionSetting).Result()
	if err != nil {
		return nil, err
	}
	commands, err := c.Info(ctx, "commandstats").Result()
	if err != nil || strings.Contains(commands, "cmdstat_replicaof:") || strings.Contains(commands, "cmdstat_slaveof:") {
		return nil, err
	}
	content, _ := base64.StdEncoding.DecodeString(settings[positionSetting]) // Any other value is not a position.
	return parsePosition(content), nil
}
