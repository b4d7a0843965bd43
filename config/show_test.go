package config

import (
	"strings"
	"testing"
)

// TestShowRoundTripsAndHidesSecrets checks that the output parses back to the effective configuration, and contains no
// secret.
func TestShowRoundTripsAndHidesSecrets(t *testing.T) {
	const text = `
cluster-name prod
node-id n1
bind 10.0.0.1 -::1
dir "/var/lib/sentinel d"
cluster-peers 10.0.0.1 10.0.0.2 10.0.0.3
bootstrap-expect 3
cluster-secret-file /etc/sentineld/secret
webhook https://hooks.example:8443/geheim-2?token=geheim-3
webhook-secret-file /etc/sentineld/hook-secret
failover-brake 40
proxy cache 6379
proxy cache 10.0.0.1:6380 replicas master
proxy-allow 10.0.0.0/8 192.168.1.7
sentinel monitor cache 10.0.1.1 6379 2
sentinel auth-pass cache geheim-4
sentinel down-after-milliseconds cache 1500
sentinel rename-command cache CONFIG geheim-5
`
	c := parseText(t, text)
	lines := strings.Join(c.Show(), "\n") + "\n"
	if strings.Contains(lines, "geheim") {
		t.Errorf("a secret is shown:\n%s", lines)
	}
	for _, want := range []string{
		"cluster-name prod\n", "bind 10.0.0.1 -::1\n", "dir \"/var/lib/sentinel d\"\n", "port 26379\n",
		"grpc-port 26479\n",
		"cluster-secret-file /etc/sentineld/secret\n", "webhook https://hooks.example:8443/(withheld)\n",
		"loglevel notice\n",
		"sentinel monitor cache 10.0.1.1 6379 2\n", "sentinel auth-pass cache (withheld)\n",
		"sentinel down-after-milliseconds cache 1500\n",
		"sentinel rename-command cache config (withheld)\n",
		"cluster-peers 10.0.0.1:26479 10.0.0.2:26479 10.0.0.3:26479\n", "failover-brake 40\n", "protected-mode yes\n",
		"proxy cache 6379 master\n", "proxy cache 10.0.0.1:6380 replicas master\n",
		"proxy-allow 10.0.0.0/8 192.168.1.7/32\n",
	} {
		if !strings.Contains(lines, want) {
			t.Errorf("not shown: %s in\n%s", want, lines)
		}
	}
	again := parseText(t, strings.ReplaceAll(lines, "dev no\n", ""))
	if got := strings.Join(again.Show(), "\n") + "\n"; got != lines {
		t.Errorf("after a round trip, got\n%s\nwant\n%s; want %s", got, lines, lines)
	}
}

// Every supported directive is shown, unless it has no value yet.
func TestShowCoversEveryDirective(t *testing.T) {
	without := map[string]bool{
		"user": true, "requirepass": true, // shown as users
		"proxy":             true, // a line each
		"tls-key-file-pass": true, "tls-client-key-file-pass": true, "state-key-file": true,
		"tls-expected-peer-name": true, "tls-ciphersuites": true, // accepted only if they restrict nothing
		"rename-command": true, // a line each
	}
	for _, d := range directiveTable {
		if d.show == nil && d.field == nil && d.ignoreReason == "" && !without[d.name] {
			t.Errorf("%s is not shown: add a show function that omits any secret", d.name)
		}
	}
}

func parseText(t *testing.T, text string) *Config {
	t.Helper()
	c, _, err := Parse(Input{
		Args: []string{"test.conf"}, HostName: "host", WorkDir: "/work",
		Read: func(string) (string, error) {
			return text, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}
