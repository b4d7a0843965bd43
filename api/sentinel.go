package api

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// sentinelService implements SentinelService, which applications use to find and watch masters.
type sentinelService struct {
	sentinelv1.UnimplementedSentinelServiceServer

	// hubs has a hub for each clearance, so that no watcher gets a frame that was cached for another.
	hubs         [acl.AllSecrets + 1]*hub
	auth         *authorizer
	reader       *stateReader
	watchLoop    *watchLoop
	standalone   *standaloneProxies
	applications *applications
}

// GetMaster returns one master with its replicas.
func (s *sentinelService) GetMaster(
	ctx context.Context,
	req *sentinelv1.GetMasterRequest,
) (*sentinelv1.GetMasterResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	m, ok := st.Master(req.GetName())
	if !ok {
		return nil, masterNotFound(req.GetName())
	}
	s.applications.trackLookup(ctx, m.Name)
	return &sentinelv1.GetMasterResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Master: s.converter(ctx, st)(m),
	}, nil
}

// ListMasters returns a page of masters with their replicas.
func (s *sentinelService) ListMasters(
	ctx context.Context,
	req *sentinelv1.ListMastersRequest,
) (*sentinelv1.ListMastersResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	masters, more, err := paginate(st.Masters(), req.GetPageSize(), req.GetPageToken(), "masters",
		func(m *raftfsm.Master, last string) bool { return m.Name > last },
		func(m *raftfsm.Master) string { return m.Name }, s.converter(ctx, st))
	if err != nil {
		return nil, err
	}
	s.applications.trackLookup(ctx, allMasters)
	return &sentinelv1.ListMastersResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Masters: masters, NextPageToken: more,
		Total: uint32(st.MasterCount()),
	}, nil
}

// converter returns the function that converts the masters of st for the caller of a lookup.
func (s *sentinelService) converter(ctx context.Context, st *raftfsm.State) func(*raftfsm.Master) *sentinelv1.Master {
	v, clearance := s.reader.view(st), s.auth.clearance(ctx)
	return func(m *raftfsm.Master) *sentinelv1.Master {
		out := v.master(m)
		out.Options.RenameCommand = lookupNames(m, clearance)
		return out
	}
}

// hubFor returns the hub for the caller of a watch of masters.
func (s *sentinelService) hubFor(ctx context.Context) *hub {
	if _, remote := grpc.Method(ctx); !remote { // The dashboard is no proxy.
		return s.hubs[acl.NoSecrets]
	}
	return s.hubs[s.auth.clearance(ctx)]
}

// ListReplicas returns a page of the replicas of one master.
func (s *sentinelService) ListReplicas(
	ctx context.Context,
	req *sentinelv1.ListReplicasRequest,
) (*sentinelv1.ListReplicasResponse, error) {
	st, age, err := s.reader.read(ctx, req.GetConsistency())
	if err != nil {
		return nil, err
	}
	m, ok := st.Master(req.GetName())
	if !ok {
		return nil, masterNotFound(req.GetName())
	}
	v := s.reader.view(st)
	replicas, more, err := paginate(slices.Values(m.Replicas()), req.GetPageSize(), req.GetPageToken(), "replicas",
		func(in raftfsm.Instance, last string) bool {
			a, err := raftfsm.ParseAddr(last)
			return err == nil && in.Addr.Compare(a) > 0
		},
		func(in raftfsm.Instance) string { return in.Addr.String() },
		func(in raftfsm.Instance) *sentinelv1.Instance { return v.instance(m, in) })
	if err != nil {
		return nil, err
	}
	return &sentinelv1.ListReplicasResponse{
		ClusterId: st.Cluster().PublicID, Revision: st.Index(), AgeMs: age, Replicas: replicas, NextPageToken: more,
		Epoch: m.Epoch, SyncSet: syncSetMessage(m, (*raftfsm.Master).RecordedUnsuitability),
	}, nil
}

// WatchMasters streams the masters that have changed since the caller's revision, and then every
// later change.
func (s *sentinelService) WatchMasters(
	req *sentinelv1.WatchMastersRequest,
	stream grpc.ServerStreamingServer[sentinelv1.WatchMastersResponse],
) error {
	for _, name := range req.GetNames() {
		if err := raftfsm.CheckName(name); err != nil {
			return apierror.Invalid("names: %v", err)
		}
	}
	defer s.applications.trackWatch(stream.Context(), req.GetNames())()
	defer s.standalone.trackWatch(stream.Context(), req)()
	return s.watchLoop.run(stream.Context(), &masterWatch{
		hub: func() *hub { return s.hubFor(stream.Context()) }, stream: stream, names: req.GetNames(),
		cluster: req.GetAfterClusterId(), sent: req.GetAfterRevision(),
	})
}

// WatchEvents streams the events after the caller's cursor, or only new events if the request has
// no cursor.
func (s *sentinelService) WatchEvents(
	req *sentinelv1.WatchEventsRequest,
	stream grpc.ServerStreamingServer[sentinelv1.WatchEventsResponse],
) error {
	w := &eventWatch{hub: s.hubs[acl.NoSecrets], stream: stream, master: req.GetMaster()}
	if after := req.GetAfter(); after != nil {
		w.hasCursor = true
		w.cluster = after.GetClusterId()
		w.after = raftfsm.Cursor{Index: after.GetIndex(), Ordinal: after.GetOrdinal()}
	}
	return s.watchLoop.run(stream.Context(), w)
}
