package detector

import (
	"slices"
	"time"
)

// KeyLossWindow is how long a loss of keys is remembered.
const KeyLossWindow = time.Hour

// KeyLoss is a sudden loss of most of a master's keys that neither expiry nor eviction explains.
type KeyLoss struct {
	// From and To are the times of the readings before and after the loss.
	From, To time.Time
	// Had is the number of keys at From, and Lost is how many of them vanished.
	Had, Lost int64
	// RestartedAs is the new run ID if the master restarted without the keys, and otherwise "".
	RestartedAs string
}

// KeyLosses lists the losses of an instance, oldest first. A value is immutable.
type KeyLosses []KeyLoss

// With returns the recent losses, followed by a new one.
func (l KeyLosses) With(loss KeyLoss) KeyLosses { return append(slices.Clip(l.Recent(loss.To)), loss) }

// Recent returns the losses that were noticed within [KeyLossWindow].
func (l KeyLosses) Recent(now time.Time) KeyLosses {
	for len(l) > 0 && now.Sub(l[0].To) > KeyLossWindow {
		l = l[1:]
	}
	return l
}

const (
	// keySampleInterval is the interval between the samples of a [KeyWatch].
	keySampleInterval = 30 * time.Second
	// fluctuationPeriod is how long the number of keys counts as fluctuating after it has fallen by a tenth.
	fluctuationPeriod = 10 * time.Minute
	// shortestDeletion is the size of the shortest command that deletes a key, in the replication stream.
	shortestDeletion = int64(len("*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n"))
)

// KeyWatch finds a [KeyLoss] in the consecutive readings of a master.
type KeyWatch struct {
	runID string
	last  keySample
	// samples are [keySampleInterval] apart, oldest first. They are zero until the watch is old enough.
	samples [3]keySample
	// shrankAt is when the number of keys last fell by a tenth, and peak is the highest number since then.
	shrankAt time.Time
	peak     int64
}

// keySample is a reading as a [KeyWatch] compares it.
type keySample struct {
	at                                time.Time
	keys, expiring, removed, commands int64
	// offset is the replication offset, or 0 without a backlog, when it does not advance.
	offset int64
	// removedTotal is like removed, but counts from the start of the watch, and CONFIG RESETSTAT does not reset it.
	removedTotal int64
	fluctuating  bool
}

// Next updates the watch with a reading of a master that has loaded its data. It returns the watch, and the loss that
// the reading shows, if any. The watch is nil while the master has too few keys for a loss to count.
func (w *KeyWatch) Next(i *Info, at time.Time) (*KeyWatch, *KeyLoss) {
	if i.Keys < 0 {
		return w, nil
	}
	now := keySample{at: at, keys: i.Keys, expiring: i.Expiring, removed: i.Removed, commands: i.Commands}
	if i.BacklogSize > 0 {
		now.offset = i.Offset
	}
	var loss *KeyLoss
	switch {
	case w == nil:
	case w.runID != i.RunID:
		if loss = lossBetween(w.last, now, now.removed); loss != nil {
			loss.RestartedAs = i.RunID
		}
	default:
		removed, commands := now.countersSince(w.last)
		now.removedTotal = w.last.removedTotal + removed
		if w.last.offset > 0 && now.offset >= w.last.offset { // Reads delete no keys.
			commands = min(commands, (now.offset-w.last.offset)/shortestDeletion)
		}
		loss = w.findDeletion(now, commands)
	}
	switch {
	case i.Keys < significantKeys:
		return nil, loss
	case w == nil || loss != nil || w.runID != i.RunID:
		w = &KeyWatch{runID: i.RunID}
	}
	w.record(now)
	return w, loss
}

func (w *KeyWatch) record(now keySample) {
	if w.peak = max(w.peak, now.keys); 10*now.keys < 9*w.peak {
		w.shrankAt, w.peak = now.at, now.keys
	}
	now.fluctuating = now.at.Sub(w.shrankAt) < fluctuationPeriod
	if w.last = now; now.at.Sub(w.samples[2].at) >= keySampleInterval {
		w.samples = [3]keySample{w.samples[1], w.samples[2], now}
	}
}

// findDeletion returns the loss that a reading shows, or nil. At most the given number of commands have deleted
// keys since the last reading.
//
// A job queue also loses most of its keys when it drains. However, it needs at least one command for each key, and
// its keys are new or their number fluctuates. A loss therefore needs either fewer commands or a steady dataset.
func (w *KeyWatch) findDeletion(now keySample, commands int64) *KeyLoss {
	sudden := lossBetween(w.last, now, now.removedTotal-w.last.removedTotal)
	if sudden != nil && commands < sudden.Lost {
		return sudden
	}
	// A mass deletion can span several readings, so compare with the sample from 30 to 60 seconds ago.
	oldest, before := w.samples[0], w.samples[1]
	wasSteady := !before.fluctuating && 2*oldest.keys > before.keys
	switch gradual := lossBetween(before, now, now.removedTotal-before.removedTotal); {
	case gradual == nil || !wasSteady:
		return nil
	case sudden != nil:
		return sudden // Its time is more precise.
	default:
		return gradual
	}
}

// countersSince returns how many keys a process may have expired or evicted since an earlier reading, and how many
// commands it has run.
func (s keySample) countersSince(before keySample) (removed, commands int64) {
	if s.commands < before.commands || s.removed < before.removed {
		// CONFIG RESETSTAT has erased the counts, so any key with a TTL may have expired.
		return s.removed + max(0, before.expiring-s.expiring), s.commands
	}
	return s.removed - before.removed, s.commands - before.commands
}

// lossBetween returns a loss if most keys have vanished between two readings, not counting the removed ones.
func lossBetween(before, now keySample, removed int64) *KeyLoss {
	lost := before.keys - now.keys - removed
	if lost < significantKeys || 2*lost <= before.keys {
		return nil
	}
	return &KeyLoss{From: before.at, To: now.at, Had: before.keys, Lost: lost}
}
