package api

import (
	"slices"
	"sync"

	"google.golang.org/grpc/encoding"
	grpcproto "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// hub encodes the messages of watches, once for all watchers. It has no goroutine and no queue: every watcher wakes by itself
// when the node's state changes, and the state is the buffer: its list of changes for masters, its ring for events. A slow
// watcher holds nothing up and costs nothing but its own stream.
type hub struct {
	mu sync.Mutex
	// cluster whose frames these are; indexes mean nothing in another.
	cluster string
	// masters are the frames of the newest state that a watcher has asked for. news are the frames of what is new in it, by
	// the index that a watcher has seen.
	state   *raftfsm.State
	masters map[string]frame
	updates map[uint64][]frame
	// events are the frames of whole entries, by index.
	events map[uint64]frame
}

// hubEvents bounds the event frames that are kept, and hubNews the indexes that watchers have seen, which they choose themselves. Watchers that follow closely
// need few. Beyond the bound all are dropped, and made again for who asks.
const (
	maxCachedEvents  = 512
	maxCachedUpdates = 512
)

// frame is an encoded message as gRPC takes it, shared by streams and never changed.
type frame mem.BufferSlice

// encode makes a frame. Its buffer is not pooled: whoever has sent it leaves it as it is.
func encode(m proto.Message) (frame, error) {
	b, err := proto.Marshal(m)
	if err != nil {
		return nil, err
	}
	return frame{mem.SliceBuffer(b)}, nil
}

func newHub() *hub {
	return &hub{masters: map[string]frame{}, updates: map[uint64][]frame{}, events: map[uint64]frame{}}
}

// masterUpdatesSince returns the messages about what is new in st after an index, in the order of the last changes; of the named masters
// alone, if there are names. All watchers without names that have seen the same index share them.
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

func (h *hub) cachedUpdates(st *raftfsm.State, after uint64) ([]frame, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.advanceTo(st) {
		return nil, false
	}
	frames, ok := h.updates[after]
	return frames, ok
}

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

// collectUpdates returns messages about changed masters and about removals. A watcher at index 0 has nothing yet, and needs no removals.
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

// masterFrame is the message with the present value of m in st.
func (h *hub) masterFrame(st *raftfsm.State, m *raftfsm.Master) (frame, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.advanceTo(st) {
		return encodeMaster(st, m) // for a slow watcher, whose old state nobody else asks for
	}
	if f, ok := h.masters[m.Name]; ok {
		return f, nil
	}
	f, err := encodeMaster(st, m)
	if err == nil {
		h.masters[m.Name] = f
	}
	return f, err
}

// advanceTo drops the frames of another cluster than st's, and those that a newer state replaces. It reports whether st is the newest.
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

func encodeMaster(st *raftfsm.State, m *raftfsm.Master) (frame, error) {
	return encode(&sentinelv1.WatchMastersResponse{
		ClusterId: st.Cluster().PublicID, Revision: m.Revision,
		Update: &sentinelv1.WatchMastersResponse_Master{Master: view{st: st}.master(m)},
	})
}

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

// eventFrame is the message with events of one entry. whole means that these are all of them, so that other watchers can share it.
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

// frameCodec is gRPC's protobuf codec, which lets frames through as they are.
type frameCodec struct{}

// Name is that of the protobuf codec.
func (frameCodec) Name() string { return grpcproto.Name }

// Marshal encodes a message, or takes a frame as it is.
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
