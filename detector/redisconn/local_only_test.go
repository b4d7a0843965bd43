package redisconn

import (
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func TestRealIsLocalOnly(t *testing.T) {
	const noConfig = "user default on nopass ~* +@all -config -ping"
	stage := newStage(t)
	for name, c := range map[string]struct {
		config     []string
		user, pass string
		rename     map[string]string
		want       bool
	}{
		"loopback":        {want: true},
		"password":        {config: []string{"requirepass p"}, pass: "p"},
		"needless secret": {pass: "p", want: true},
		"no permission":   {config: []string{noConfig}},
		"own user":        {config: []string{noConfig, "user u on >p +@all"}, user: "u", pass: "p", want: true},
		"disabled":        {config: []string{`rename-command CONFIG ""`}},
		"renamed": {
			config: []string{"rename-command CONFIG other"}, rename: map[string]string{"config": "other"}, want: true,
		},
	} {
		tg := target(t, realRedis(t, stage, launcher.RedisOptions{Config: c.config}).Addr())
		tg.User, tg.Rename = c.user, c.rename
		if c.pass != "" {
			tg.Pass = raftfsm.NewSecret(c.pass)
		}
		if got, err := new(Dialer).IsLocalOnly(bounded(t), tg); got != c.want || err != nil {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
		}
	}
}

func TestAcceptsOnlyLocalClients(t *testing.T) {
	for _, c := range []struct {
		protectedMode string
		bind          []string
		want          bool
	}{
		{"yes", []string{"*", "-::*"}, true},
		{"yes", nil, true},
		{"no", []string{"127.0.0.1", "-::1"}, true},
		{"no", []string{"127.0.0.1", "10.0.0.1"}, false},
		{"no", []string{"*", "-::*"}, false},
		{"no", nil, false},
	} {
		if got := acceptsOnlyLocalClients(c.protectedMode, c.bind); got != c.want {
			t.Errorf("protected-mode %s, bind %v: got %v", c.protectedMode, c.bind, got)
		}
	}
}
