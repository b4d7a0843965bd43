package scale

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// startBareServer starts a bare gRPC server that repeats the response of the node at nodeAddr to req. It returns the
// address of that server.
func (w *setup) startBareServer(
	ctx context.Context, nodeAddr string, req *sentinelv1.GetMasterRequest,
) (string, error) {
	response, err := getMaster(ctx, nodeAddr, req)
	if err != nil {
		return "", err
	}
	file := filepath.Join(w.lab.Dir(), "response")
	if err := os.WriteFile(file, response, 0o600); err != nil {
		return "", err
	}
	port, err := w.lab.Port()
	if err != nil {
		return "", err
	}
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	server, err := w.lab.Program(launcher.ProgramOptions{
		Name: "bareserver", Path: w.o.program(thisBuild, "bareserver"),
		Args: []string{"-listen", addr, "-response", file},
	})
	if err != nil {
		return "", err
	}
	if err := server.Launch(); err != nil {
		return "", err
	}
	return addr, poll.Until(ctx, func(ctx context.Context) error {
		_, err := getMaster(ctx, addr, req)
		return err
	})
}

// getMaster makes one call, and returns the encoded response.
func getMaster(ctx context.Context, addr string, req *sentinelv1.GetMasterRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	request, err := proto.Marshal(req)
	if err != nil {
		return nil, err
	}
	c, err := dial(ctx, addr, sentinelv1.SentinelService_GetMaster_FullMethodName, request)
	if err != nil {
		return nil, err
	}
	if err := c.begin(&call{}); err != nil {
		return nil, err
	}
	k, _, err := c.next()
	if err != nil {
		return nil, err
	}
	return k.message, checkResponse(k.message, req.GetName())
}
