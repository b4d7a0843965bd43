package rotate

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
)

func TestChangeWithoutAReplyHasAnUnknownOutcome(t *testing.T) {
	if _, err := launcher.FindRedis(t.TempDir()); err != nil {
		t.Skipf("%v; make test installs a Redis server", err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	stage, err := launcher.New(t.TempDir())
	must(err)
	defer stage.Close()
	process, err := stage.Redis(launcher.RedisOptions{})
	must(err)
	must(process.Start(t.Context()))
	server, err := replay.Dial(t.Context(), redis.Options{Addr: process.Addr()}, nil, "")
	must(err)
	defer server.Close()
	must(process.Kill())

	in := &instance{server: server}
	if _, err := in.do(t.Context(), "ACL", "SETUSER", "app"); exit.Code(err, true, false) != exit.Unknown {
		t.Errorf("a change: got %v; want an unknown outcome", err)
	}
	if _, err := in.do(t.Context(), "ACL", "LIST"); exit.Code(err, true, false) != exit.Failed {
		t.Errorf("a read: got %v; want a failure", err)
	}
}

func TestUnreadableUserIsNeverSaved(t *testing.T) {
	quote, paren := redisacl.Users{{Name: "o'brien", Rules: "on"}}, redisacl.Users{{Name: "u", Rules: "on (~f() +get)"}}
	for in, isRefused := range map[*instance]bool{
		{users: quote, allowsRewrite: true}:                 true,
		{users: quote}:                                      false,
		{users: quote, allowsRewrite: true, aclFile: "acl"}: false,
		{users: paren, aclFile: "acl"}:                      true,
	} {
		in.configFile, in.rules = "redis.conf", "on #aa"
		if err := (&group{instances: []*instance{in}}).checkSupported(); (err != nil) != isRefused {
			t.Errorf("%+v: got %v; want a refusal: %t", *in, err, isRefused)
		}
	}
}
