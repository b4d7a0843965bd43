package daemon

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// grpcStopTimeout is how long in-flight gRPC calls may continue after the server starts to stop.
const grpcStopTimeout = 500 * time.Millisecond

// serveGRPC serves the gRPC port until ctx is done, and then stops gracefully within
// grpcStopTimeout.
func (d *Daemon) serveGRPC(ctx context.Context) error {
	// The server is created here and not in New, because NewServer starts worker goroutines.
	server := grpc.NewServer(append(d.api.GRPCOptions(), grpc.Creds(d.api.Credentials(d.node.Credentials())))...)
	d.api.Register(server)
	sentinelv1.RegisterDiagnoseServiceServer(server, d.diagnosis)
	peerv1.RegisterPeerServiceServer(server, d.node.PeerServer())
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		force := time.AfterFunc(grpcStopTimeout, server.Stop)
		server.GracefulStop()
		force.Stop()
	})
	err := server.Serve(d.api.Listener(d.grpcListener))
	if !stop() {
		<-stopped
	}
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}
