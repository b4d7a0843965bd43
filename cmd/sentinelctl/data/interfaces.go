package data

import (
	"context"

	"google.golang.org/grpc"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Redis sends commands to the instances of a group.
type Redis interface {
	// Do sends one command to the instance of m at the given address, and returns the strings of its reply.
	Do(ctx context.Context, m *sentinelv1.Master, at *sentinelv1.Address, command ...string) ([]string, error)
}

// Cluster is the part of the cluster's API that a restore uses.
type Cluster interface {
	// Master returns a master as confirmed by the leader. Without a leader, it returns [session.ErrNoLeader].
	Master(ctx context.Context, name string) (*sentinelv1.Master, error)
	Explain(ctx context.Context, name string) (*sentinelv1.ExplainMasterResponse, error)

	PauseMaster(context.Context, *sentinelv1.PauseMasterRequest,
		...grpc.CallOption) (*sentinelv1.PauseMasterResponse, error)
	ResumeMaster(context.Context, *sentinelv1.ResumeMasterRequest,
		...grpc.CallOption) (*sentinelv1.ResumeMasterResponse, error)
	StartMaintenance(context.Context, *sentinelv1.StartMaintenanceRequest,
		...grpc.CallOption) (*sentinelv1.StartMaintenanceResponse, error)
	EndMaintenance(context.Context, *sentinelv1.EndMaintenanceRequest,
		...grpc.CallOption) (*sentinelv1.EndMaintenanceResponse, error)
}

// Reporter shows progress and warnings to the operator.
type Reporter interface {
	Progressf(format string, args ...any)
	Noticef(format string, args ...any)
	// Describe returns the message of an error.
	Describe(err error) string
}

// Listener acts as a Redis master that has the data of an RDB file, and serves that file once.
type Listener interface {
	// Serve serves the file to the allowed instance in the background, until stop is called. It returns the
	// address at which that instance reaches the listener.
	Serve(ctx context.Context, allowed Identity) (at *sentinelv1.Address, stop func(), err error)
	// ReplID returns the replication ID that the instance has once it has loaded the file.
	ReplID() string
	Transfer() Transfer
}

// Identity distinguishes the instance that may fetch the file from any other peer.
type Identity struct {
	Host string
	// Ports are the ports that the instance may announce in its handshake.
	Ports []string
	// ReplID is the replication ID with which the instance asks for a partial resync. Only a client that
	// may run INFO on the group can know it.
	ReplID string
}

// Transfer is the progress of a [Listener].
type Transfer struct {
	Begun, Finished bool
	// Err is the result of a finished transfer.
	Err error
	// Disconnected is set when the instance has closed the connection on which it got the file.
	Disconnected bool
	// LastFailure describes the latest connection that did not get the file, or is nil.
	LastFailure error
}
