package rotate

import (
	"errors"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/release"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func TestPodsOfTheChartAreRefused(t *testing.T) {
	in := &instance{rules: redisacl.Rules("on " + redisacl.HashRule("secret")), configFile: "/etc/redis/redis.conf"}
	g := &group{account: "app", instances: []*instance{in}, master: in}
	if err := g.checkSupported(); err != nil {
		t.Fatalf("an ordinary instance was refused: %v", err)
	}
	in.configFile = "/run/redis/redis.conf"
	if err := g.checkSupported(); err != nil {
		t.Fatalf("a host that uses the chart's path was refused: %v", err)
	}
	in.state = &sentinelv1.Instance{Address: &sentinelv1.Address{Host: "a-redis-0.a-redis.ns.svc"}}
	err := g.checkSupported()
	if exit.Code(err, false, false) != exit.Refused || !strings.Contains(err.Error(), "kubernetes-passwords.md") {
		t.Errorf("got %v; want a refusal that names the guide", err)
	}
}

func TestRequirePassMustNotNeedQuotesOnRedis60(t *testing.T) {
	for _, c := range []struct {
		version, password string
		refused           bool
	}{
		{"6.0.16", "two words", true},
		{"6.0.16", `quo"te`, true},
		{"6.0.16", "one-word", false},
		{"7.0.15", "two words", false},
	} {
		in := &instance{release: release.Release{Redis: c.version}, requirePass: "old"}
		g := &group{account: redisacl.DefaultUser, instances: []*instance{in}}
		if err := g.checkPassword(c.password); (err != nil) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestErrorRepliesRevealNoSecret(t *testing.T) {
	hash := redisacl.HashRule("hunter2")[1:]
	for _, reply := range []string{
		"ERR Error in ACL SETUSER modifier '!" + hash + "': no such password",
		"ERR unknown command 'CONFIG', with args beginning with: 'SET' 'masterauth' 'hunter2'",
		"ERR unknown command `CONFIG`, with args beginning with: `SET`, `masterauth`, `hunter2`",
		"ERR Invalid argument 'hunter2' for CONFIG SET 'masterauth'",
	} {
		got := explainReply("10.0.0.1:6379", "CONFIG SET", errors.New(reply), "hunter2").Error()
		if strings.Contains(got, "hunter2") || strings.Contains(got, hash) || !strings.Contains(got, reply[:15]) {
			t.Errorf("got %q; want the reply without the password and its hash", got)
		}
	}
}
