package data

import (
	"context"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// dialedRedis implements [Redis]. Each command uses a new connection, because loading an RDB file can block
// the server for longer than any timeout.
type dialedRedis struct{ dialer *redislogin.Dialer }

func (d dialedRedis) Do(
	ctx context.Context, m *sentinelv1.Master, at *sentinelv1.Address, command ...string,
) ([]string, error) {
	server, err := d.dialer.Dial(ctx, m, at, "")
	if err != nil {
		return nil, err
	}
	defer server.Close()
	return server.Do(ctx, command...)
}

// sessionCluster implements [Cluster].
type sessionCluster struct {
	sentinelv1.AdminServiceClient
	session *session.Session
}

func (c sessionCluster) Master(ctx context.Context, name string) (*sentinelv1.Master, error) {
	return c.session.LeaderMaster(ctx, name)
}

func (c sessionCluster) Explain(ctx context.Context, name string) (*sentinelv1.ExplainMasterResponse, error) {
	return c.session.LeaderReader().Explain(ctx, name)
}
