package detector

import (
	"bytes"
	"cmp"
	"time"
)

// Clients is the part of INFO that shows how an instance treats its clients.
type Clients struct {
	// Connected excludes replicas. Max is maxclients, which Redis 6.0 does not report.
	Connected, Max int64
	// Blocked counts the blocked clients, and Timed those among them that have a timeout.
	Blocked, Timed int64
	// Paused is true if Valkey 8.1 or later reports that writes are paused.
	Paused bool
	// NoSubscribers is true if the instance reports that no Pub/Sub channel has a subscriber.
	NoSubscribers bool
	// Errors are cumulative counters. Redis 6.0 reports only that of [RejectedConnections].
	Errors [errorKinds]int64
}

// Waiting returns the number of clients that are blocked without a timeout. A write pause blocks
// clients in this way, but so does BLPOP with a timeout of 0.
func (c Clients) Waiting() int64 { return max(0, c.Blocked-c.Timed) }

// setField stores an INFO field in c, and reports whether c has such a field.
func (c *Clients) setField(name, value []byte) bool {
	switch string(name) {
	case "connected_clients":
		c.Connected = parseNumber(value, 0)
	case "maxclients":
		c.Max = parseNumber(value, 0)
	case "blocked_clients":
		c.Blocked = parseNumber(value, 0)
	case "clients_in_timeout_table":
		c.Timed = parseNumber(value, 0)
	case "paused_actions":
		c.Paused = string(value) != "none"
	case "pubsub_channels":
		c.NoSubscribers = string(value) == "0"
	case "rejected_connections":
		c.Errors[RejectedConnections] = parseNumber(value, 0)
	case "errorstat_OOM":
		c.Errors[OutOfMemory] = parseErrorCount(value)
	case "errorstat_NOREPLICAS":
		c.Errors[NoReplicas] = parseErrorCount(value)
	case "errorstat_READONLY":
		c.Errors[ReadOnly] = parseErrorCount(value)
	case "errorstat_WRONGPASS", "errorstat_NOPERM":
		c.Errors[Denied] += parseErrorCount(value)
	default:
		return false
	}
	return true
}

func parseErrorCount(value []byte) int64 {
	return parseNumber(bytes.TrimPrefix(value, []byte("count=")), 0)
}

// AwaitsFailover reports whether the instance has paused writes because Redis's own FAILOVER
// command is waiting for a replica. In the state failover-in-progress, the instance already reports
// the replica role.
func (i *Info) AwaitsFailover() bool {
	return i.FailoverState == "waiting-for-sync" || i.FailoverState == "failover-in-progress"
}

// Symptom is a sign that the clients of an instance get errors or have to wait.
type Symptom uint8

// The symptoms. Errors that an application causes itself, such as WRONGTYPE, are not among them.
const (
	RejectedConnections Symptom = iota
	OutOfMemory
	NoReplicas
	ReadOnly
	// Denied means that passwords or commands are rejected while no write succeeds. A single stray client can cause
	// that for days, so it triggers neither additional readings nor a health check.
	Denied
	// WritesPaused means that the instance itself reports a pause.
	WritesPaused
	// ClientsWaiting means that more clients wait than before. The episode continues for as long
	// as clients wait and no write succeeds.
	ClientsWaiting
	symptomKinds

	errorKinds = WritesPaused
)

// EpisodeGap is how long a symptom must be absent for its episode to end.
const EpisodeGap = 10 * time.Second

// Episode is a period in which the readings of an instance showed a symptom. The zero value means
// that there is no such period now.
type Episode struct {
	// First and Last are the times of the first and the latest reading with the symptom.
	First, Last time.Time
	// Count is the number of errors. For [ClientsWaiting], it is how often more clients waited than
	// before.
	Count int64
}

// Open reports whether at least one recent reading showed the symptom.
func (e Episode) Open() bool { return !e.First.IsZero() }

// Confirmed reports whether the symptom appeared in readings that are about a second or more apart.
// A single reading is not enough, because the cause may have ended long before it.
func (e Episode) Confirmed() bool { return e.Last.Sub(e.First) >= 900*time.Millisecond }

// extend returns the episode after a reading with the symptom, and opens it if necessary. count
// replaces the episode's count; it is not added.
func (e Episode) extend(now time.Time, count int64) Episode {
	if !e.Open() {
		e.First = now
	}
	e.Last, e.Count = now, count
	return e
}

// Symptoms are the current episodes of one instance. The value is immutable, and nil is valid: it
// means that the instance has never shown a symptom.
type Symptoms struct {
	episodes [symptomKinds]Episode
	changed  time.Time
}

// Of returns the current episode of a symptom, or the zero Episode if there is none. s may be nil.
func (s *Symptoms) Of(kind Symptom) Episode {
	if s == nil {
		return Episode{}
	}
	return s.episodes[kind]
}

// ChangedSince reports whether the symptoms have changed in a way that calls for a health check.
func (s *Symptoms) ChangedSince(t time.Time) bool { return s != nil && s.changed.After(t) }

// Unconfirmed reports whether an episode is waiting for its second reading.
func (s *Symptoms) Unconfirmed() bool {
	for kind := range symptomKinds {
		if e := s.Of(kind); kind != Denied && e.Open() && !e.Confirmed() {
			return true
		}
	}
	return false
}

// Unsettled reports whether the instance should be read again soon, to confirm or end an episode.
// An idle job queue has waiting clients all the time, so a [ClientsWaiting] episode counts only
// until it is confirmed.
func (s *Symptoms) Unsettled() bool {
	for kind := range ClientsWaiting {
		if kind != Denied && s.Of(kind).Open() {
			return true
		}
	}
	return s.Unconfirmed()
}

// Next returns the symptoms after the reading info, which arrived at now. The previous reading may
// be nil. Next returns s itself if nothing has changed.
func (s *Symptoms) Next(previous, info *Info, now time.Time) *Symptoms {
	before := cmp.Or(s, &noSymptoms)
	after := *before
	// Errors that were counted before the first reading may be of any age.
	base := counters{written: info.Written, errors: info.Clients.Errors}
	if previous != nil && previous.RunID == info.RunID && previous.Role == info.Role {
		base = counters{written: previous.Written, waiting: previous.Clients.Waiting(), errors: previous.Clients.Errors}
	} else {
		clear(after.episodes[:])
	}
	for kind := range symptomKinds {
		after.episodes[kind] = nextEpisode(kind, after.episodes[kind], base, info, now)
		if needsHealthCheck(kind, before.episodes[kind], after.episodes[kind]) {
			after.changed = now
		}
	}
	if after == *before {
		return s
	}
	return new(after)
}

// noSymptoms is the value that a nil *Symptoms stands for.
var noSymptoms Symptoms

// counters are the values of a reading that the next reading is compared with.
type counters struct {
	written, waiting int64
	errors           [errorKinds]int64
}

// nextEpisode returns e extended, unchanged or ended, depending on whether info shows the symptom.
func nextEpisode(kind Symptom, e Episode, previous counters, info *Info, now time.Time) Episode {
	switch kind {
	case WritesPaused:
		if info.Clients.Paused || info.AwaitsFailover() {
			return e.extend(now, 0)
		}
		return Episode{}
	case ClientsWaiting:
		// A save lowers the count, so only an increase proves a write.
		if info.Written > previous.written {
			e = Episode{}
		}
		switch waiting := info.Clients.Waiting(); {
		case waiting > previous.waiting:
			return e.extend(now, e.Count+1)
		case waiting > 0 && e.Open():
			return e.extend(now, e.Count)
		}
	default:
		if kind == Denied && info.Written > previous.written {
			return Episode{}
		}
		// CONFIG RESETSTAT lowers a counter. The next reading then compares with the new value.
		if errors := info.Clients.Errors[kind] - previous.errors[kind]; errors > 0 {
			return e.extend(now, e.Count+errors)
		}
	}
	if now.Sub(e.Last) >= EpisodeGap {
		return Episode{}
	}
	return e
}

// needsHealthCheck reports whether the change of an episode from was to is could alter the result
// of a health check.
func needsHealthCheck(kind Symptom, was, is Episode) bool {
	if kind == Denied {
		return false
	}
	if kind == ClientsWaiting { // On a busy queue, unconfirmed episodes come and go all the time.
		return is.Confirmed() != was.Confirmed() || is.Confirmed() && is.Count > was.Count
	}
	return is.Open() != was.Open() || is.Confirmed() != was.Confirmed()
}
