package daemon

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"

	peerv1 "github.com/raftsentinel/raftsentinel/proto/peer/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// grpcStopTimeout is how long in-flight gRPC calls may continue after the server starts to stop.
	grpcStopTimeout = 500 * time.Millisecond
	// grpcHandshakeWindow is longer than the timeouts of a new connection's handshakes.
	grpcHandshakeWindow = 10 * time.Second
)

// serveGRPC serves the gRPC port until ctx is done, and then stops gracefully within
// grpcStopTimeout.
func (d *Daemon) serveGRPC(ctx context.Context) error {
	// The server is created here and not in New, because NewServer starts worker goroutines.
	server := grpc.NewServer(append(d.api.GRPCOptions(), grpc.Creds(d.api.Credentials(d.node.Credentials())))...)
	d.api.Register(server)
	sentinelv1.RegisterDiagnoseServiceServer(server, d.diagnosis)
	peerv1.RegisterPeerServiceServer(server, d.node.PeerServer())
	aborted, abortHandshakes := context.WithCancel(context.WithoutCancel(ctx))
	defer abortHandshakes()
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		force := time.AfterFunc(grpcStopTimeout, func() {
			abortHandshakes()
			server.Stop()
		})
		server.GracefulStop()
		force.Stop()
	})
	err := server.Serve(abortingListener{d.api.Listener(d.grpcListener), aborted})
	if !stop() {
		<-stopped
	}
	if errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return err
}

// abortingListener closes the recently accepted connections when aborted is done. [grpc.Server.Stop] does not close a
// connection that is still in its handshake, but waits for it, so a stalled client would delay the shutdown.
type abortingListener struct {
	net.Listener
	aborted context.Context
}

// Accept implements [net.Listener].
func (l abortingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	forget := context.AfterFunc(l.aborted, func() { _ = conn.Close() })
	time.AfterFunc(grpcHandshakeWindow, func() { forget() })
	return conn, nil
}
