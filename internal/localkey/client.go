package localkey

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// DialOptions make a client add a proof to the calls of the given methods, if the server is on this
// host and its key is readable. Other calls are sent unchanged.
func DialOptions(methods ...string) []grpc.DialOption {
	p := &prover{methods: methods}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(p.invoke), grpc.WithChainStreamInterceptor(p.openStream)}
}

type prover struct {
	methods []string
	// unprovable is the set of the connections whose server is remote or has no readable key.
	unprovable sync.Map
}

func (p *prover) invoke(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, next grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	return next(p.withProof(ctx, conn, method), method, request, reply, conn, options...)
}

func (p *prover) openStream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, next grpc.Streamer,
	options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return next(p.withProof(ctx, conn, method), desc, conn, method, options...)
}

// withProof asks the server for its directory, and adds the proof to ctx. It keeps no proof, because
// a new connection or a restart of the node invalidates it.
func (p *prover) withProof(ctx context.Context, conn *grpc.ClientConn, method string) context.Context {
	if _, skip := p.unprovable.Load(conn); skip || !slices.Contains(p.methods, method) {
		return ctx
	}
	var header metadata.MD
	var server peer.Peer
	_, err := healthv1.NewHealthClient(conn).Check(metadata.AppendToOutgoingContext(ctx, dirHeader, ""),
		&healthv1.HealthCheckRequest{}, grpc.Header(&header), grpc.Peer(&server))
	if err != nil {
		return ctx // If the node is unreachable, the call itself reports that.
	}
	c, local := localConnection(server.LocalAddr, server.Addr)
	if dirs := header.Get(dirHeader); local && len(dirs) == 1 {
		if key, err := read(dirs[0]); err == nil {
			return metadata.AppendToOutgoingContext(ctx, proofHeader, string(key.proof(c)))
		}
	}
	p.unprovable.Store(conn, nil)
	return ctx
}
