package dashboard

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/api"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// action is an API call that changes something.
type action struct {
	method string
	call   func(ctx context.Context, request []byte) (proto.Message, error)
}

// allActions returns the actions that the page can perform, keyed by their names in its requests.
func (d *Dashboard) allActions() map[string]action {
	return map[string]action{
		"switchover": {sentinelv1.AdminService_SwitchoverMaster_FullMethodName, withJSONRequest(d.switchOver)},
		"failover": {
			sentinelv1.AdminService_FailoverMaster_FullMethodName, withJSONRequest(d.admin.FailoverMaster),
		},
		"pause": {sentinelv1.AdminService_PauseMaster_FullMethodName, withJSONRequest(d.admin.PauseMaster)},
		"resume": {
			sentinelv1.AdminService_ResumeMaster_FullMethodName, withJSONRequest(d.admin.ResumeMaster),
		},
		"start-maintenance": {
			sentinelv1.AdminService_StartMaintenance_FullMethodName, withJSONRequest(d.admin.StartMaintenance),
		},
		"end-maintenance": {
			sentinelv1.AdminService_EndMaintenance_FullMethodName, withJSONRequest(d.admin.EndMaintenance),
		},
	}
}

// withJSONRequest adapts an API method so that it takes its request as JSON.
func withJSONRequest[Q any, P interface {
	*Q
	proto.Message
}, A proto.Message](call func(context.Context, P, ...grpc.CallOption) (A, error),
) func(context.Context, []byte) (proto.Message, error) {
	return func(ctx context.Context, request []byte) (proto.Message, error) {
		q := P(new(Q))
		if err := protojson.Unmarshal(request, q); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "request: %v", err)
		}
		return call(ctx, q)
	}
}

// switchOver starts a switchover and returns once the start is committed, without waiting for the
// promotion. The page receives the later steps through its event stream.
func (d *Dashboard) switchOver(
	ctx context.Context,
	q *sentinelv1.SwitchoverMasterRequest,
	_ ...grpc.CallOption,
) (*sentinelv1.SwitchoverMasterResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := d.admin.SwitchoverMaster(ctx, q)
	if err != nil {
		return nil, err
	}
	return stream.Recv()
}

// performAction runs the action that the path names, with the JSON body as its request. It requires
// a login, whatever the default user may do over gRPC. The API checks the user's permissions.
func (d *Dashboard) performAction(w http.ResponseWriter, r *http.Request) {
	o, known := d.actions[r.PathValue("order")]
	if !known {
		writeError(w, status.Errorf(codes.NotFound, "unknown action %q", r.PathValue("order")))
		return
	}
	ctx, s := d.callerContext(r)
	if s.user == "" {
		writeError(w,
			status.Error(codes.Unauthenticated, "you must log in to perform this action; nothing was changed"))
		return
	}
	request, err := io.ReadAll(r.Body)
	if tooLong, is := errors.AsType[*http.MaxBytesError](err); is {
		err = status.Errorf(codes.InvalidArgument, "the request is larger than %d bytes", tooLong.Limit)
	}
	var answer proto.Message
	if err == nil {
		answer, err = o.call(ctx, request)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(sentinelv1.JSON(answer))
}

// permittedActions returns the sorted names of the actions that the session's user may perform.
// Without a login, the list is empty.
func (d *Dashboard) permittedActions(s session) []string {
	out := []string{}
	user, known := d.access.Users().Get(s.user)
	if s.user == "" || !known {
		return out
	}
	for name, o := range d.actions {
		if api.IsAllowed(user, o.method) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}
