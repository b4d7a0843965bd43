// Command bareserver is a grpc-go server with the default options that responds to every GetMaster call with the
// same message. The benchmarks compare a node with it, to separate the node's cost from that of gRPC.
package main

import (
	"context"
	"flag"
	"fmt"
	"net"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func main() {
	addr := flag.String("listen", "127.0.0.1:0", "HOST:PORT of the server")
	path := flag.String("response", "", "file with the encoded GetMasterResponse")
	flag.Parse()
	fmt.Fprintln(os.Stderr, "bareserver:", run(*addr, *path))
	os.Exit(1)
}

// run serves until an error occurs. Normally, a signal terminates the server.
func run(addr, path string) error {
	encoded, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	s := &service{}
	if err := proto.Unmarshal(encoded, &s.response); err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	sentinelv1.RegisterSentinelServiceServer(server, s)
	return server.Serve(l)
}

type service struct {
	sentinelv1.UnimplementedSentinelServiceServer
	response sentinelv1.GetMasterResponse
}

// GetMaster returns the stored response, which gRPC encodes again for each call.
func (s *service) GetMaster(context.Context, *sentinelv1.GetMasterRequest) (*sentinelv1.GetMasterResponse, error) {
	return &s.response, nil
}
