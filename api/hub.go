package api

import (
	"slices"
	"sync"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// hub caches the encoded messages of watches, so that a message is encoded once for all watchers.
//
// It has no goroutine and no queue. Each watcher wakes up when the node's state changes and reads
// what is new from the state: its change list for masters, and its ring buffer for events. A slow
// watcher therefore delays no other watcher.
type hub struct {
	// clearance is that of all watchers of this hub.
	clearance acl.Clearance

	mu sync.Mutex
	// cluster is the ID of the cluster that the cached frames belong to. Log indexes are not
	// comparable between clusters.
	cluster string
	// state is the newest state that a watcher has used. masters caches the frame of each master in
	// that state. updates caches the frames to send to a watcher, by the last index that the
	// watcher has seen.
	state   *raftfsm.State
	masters map[string]frame
	updates map[uint64][]frame
	// events caches the frame with all events of a log entry, by index.
	events map[uint64]frame
}

// The caches are limited because watchers choose the indexes. Watchers that keep up need only a few
// entries. A full cache is cleared and refilled on demand.
const (
	maxCachedEvents  = 512
	maxCachedUpdates = 512
)

// frame is an encoded message. It is shared between streams and must not be modified.
type frame mem.BufferSlice

// encode marshals a message into a frame. The buffer is not pooled, so gRPC does not reuse it after
// sending.
func encode(m proto.Message) (frame, error) {
	b, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	return frame{mem.SliceBuffer(b)}, nil
}

func newHub(c acl.Clearance) *hub {
	return &hub{
		clearance: c, masters: map[string]frame{}, updates: map[uint64][]frame{}, events: map[uint64]frame{},
	}
}

// masterUpdatesSince returns a frame for each master that changed in st after the given index,
// ordered by last change. If names is not empty, only those masters are included. Otherwise the
// result is cached for other watchers at the same index.
func (h *hub) masterUpdatesSince(st *raftfsm.State, after uint64, names []string) ([]frame, error) {
	if len(names) > 0 {
		return h.collectUpdates(st, after, names)
	}
	if frames, ok := h.cachedUpdates(st, after); ok {
		return frames, nil
	}
	frames, err := h.collectUpdates(st, after, nil)
	if err == nil {
		h.cacheUpdates(st, after, frames)
	}
	return frames, err
}

// cachedUpdates returns the frames that are cached for st and the index after, if any. It advances
// the cache to st, so the first lookup for a newer state finds nothing.
func (h *hub) cachedUpdates(st *raftfsm.State, after uint64) ([]frame, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.advanceTo(st) {
		return nil, false
	}
	frames, ok := h.updates[after]
	return frames, ok
}

// cacheUpdates stores the frames for st and the index after, unless the cache has a newer state.
func (h *hub) cacheUpdates(st *raftfsm.State, after uint64, frames []frame) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.advanceTo(st) {
		return
	}
	if len(h.updates) >= maxCachedUpdates {
		clear(h.updates)
	}
	h.updates[after] = frames
}

// collectUpdates is masterUpdatesSince without the cache of results. It omits removals for a
// watcher at index 0, which has no masters yet.
func (h *hub) collectUpdates(st *raftfsm.State, after uint64, names []string) ([]frame, error) {
	var out []frame
	for name := range st.ChangedSince(after) {
		if len(names) > 0 && !slices.Contains(names, name) {
			continue
		}
		var f frame
		m, ok := st.Master(name)
		var err error
		switch {
		case ok:
			f, err = h.masterFrame(st, m)
		case after == 0:
			continue
		default:
			f, err = encodeRemoval(st, name, after)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, f)
	}
	return out, nil
}

// masterFrame returns the frame with the value of m in st, from the cache if possible.
func (h *hub) masterFrame(st *raftfsm.State, m *raftfsm.Master) (frame, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.advanceTo(st) {
		return encodeMaster(st, m, h.clearance) // A slow watcher's old state is not worth caching.
	}
	if f, ok := h.masters[m.Name]; ok {
		return f, nil
	}
	f, err := encodeMaster(st, m, h.clearance)
	if err == nil {
		h.masters[m.Name] = f
	}
	return f, err
}

// advanceTo makes st the cached state, unless the cached state is newer and of the same cluster. It
// drops the frames that this invalidates, and reports whether st is now the cached state. The
// caller must hold mu.
func (h *hub) advanceTo(st *raftfsm.State) (newest bool) {
	if id := st.Cluster().PublicID; h.cluster != id {
		h.cluster, h.state = id, nil
		clear(h.events)
	}
	if h.state == st {
		return true
	}
	if h.state != nil && h.state.Index() > st.Index() {
		return false
	}
	h.state = st
	clear(h.masters)
	clear(h.updates)
	return true
}

// encodeMaster returns the frame with the value of m in st, without this node's observations.
func encodeMaster(st *raftfsm.State, m *raftfsm.Master, c acl.Clearance) (frame, error) {
	master := view{st: st}.master(m)
	master.Options.RenameCommand = watchNames(st, m, m.Sync != nil, c)
	return encode(&sentinelv1.WatchMastersResponse{
		ClusterId: st.Cluster().PublicID, Revision: m.Revision, ProtectedMode: !st.IsLegacyMaster(m),
		Update: &sentinelv1.WatchMastersResponse_Master{Master: master},
	})
}

// encodeRemoval returns the frame that announces the removal of a master. The frame has the
// revision of the removal. If the state has no tombstone for the master, the argument after is used
// instead.
func encodeRemoval(st *raftfsm.State, name string, after uint64) (frame, error) {
	at, ok := st.Tombstone(name)
	if !ok {
		at = after
	}
	return encode(&sentinelv1.WatchMastersResponse{
		ClusterId: st.Cluster().PublicID, Revision: at,
		Update: &sentinelv1.WatchMastersResponse_Removed{Removed: &sentinelv1.MasterRemoved{Name: name}},
	})
}

// eventFrame returns the frame for one or more events of one log entry. whole must be true only if
// these are all events of the entry. Only such frames are cached.
func (h *hub) eventFrame(st *raftfsm.State, events []raftfsm.Event, whole bool) (frame, error) {
	index := events[0].Index
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceTo(st)
	if f, ok := h.events[index]; ok && whole {
		return f, nil
	}
	v := view{st: st}
	batch := &sentinelv1.EventBatch{}
	for _, e := range events {
		batch.Events = append(batch.Events, v.event(e))
	}
	f, err := encode(&sentinelv1.WatchEventsResponse{
		ClusterId: st.Cluster().PublicID, Revision: index, Update: &sentinelv1.WatchEventsResponse_Batch{Batch: batch},
	})
	if err != nil || !whole {
		return f, err
	}
	if len(h.events) >= maxCachedEvents {
		clear(h.events)
	}
	h.events[index] = f
	return f, nil
}

// frameCodec wraps gRPC's protobuf codec so that frames are sent without being encoded again.
type frameCodec struct{}

// Name returns the name of the protobuf codec.
func (frameCodec) Name() string { return grpcproto.Name }

// Marshal encodes a message. It returns a frame unchanged.
func (frameCodec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(frame); ok {
		return mem.BufferSlice(f), nil
	}
	return encoding.GetCodecV2(grpcproto.Name).Marshal(v)
}

// Unmarshal decodes a message.
func (frameCodec) Unmarshal(data mem.BufferSlice, v any) error {
	return encoding.GetCodecV2(grpcproto.Name).Unmarshal(data, v)
}
