package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestTLSGroupsAcceptOpenSSLNames(t *testing.T) {
	for line, want := range map[string][]string{
		"tls-groups x25519:prime256v1:P-384": {"X25519", "P-256", "P-384"},
		`tls-groups ""`:                      nil,
	} {
		if c, _ := mustParse(t, input(line)); !slices.Equal(c.TLS.Groups, want) {
			t.Errorf("%s: got %q; want %q", line, c.TLS.Groups, want)
		}
	}
}

func TestUnenforceableTLSRestrictionsAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"tls-groups X25519:ffdhe2048":                      `"ffdhe2048" is not a supported group`,
		"tls-groups X25519:P-256:-P-256":                   `"-P-256" is not a supported group`,
		"tls-protocols TLSv1.2\ntls-groups X25519MLKEM768": "needs TLSv1.3",
		"tls-groups :":                     `"" is not a supported group`,
		"tls-expected-peer-name a.test":    errPeerName.Error(),
		`tls-expected-peer-name "" a.test`: errPeerName.Error(),
	} {
		if _, _, err := Parse(input(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v; want %s", line, err, want)
		}
	}
	mustParse(t, input(`tls-expected-peer-name ""`))
}

func TestTLSClusterDefaultFollowsReplication(t *testing.T) {
	const (
		cert  = "tls-cert-file c\ntls-key-file k\n"
		peers = "cluster-peers 127.0.0.1\nbootstrap-expect 1\n"
	)
	for _, c := range []struct {
		text, want string
		warnings   int
	}{
		{cert, ClusterNo, 0},
		{cert + "tls-replication yes", ClusterOptional, 0}, // The default needs no CA for client certificates.
		{cert + "tls-replication yes\ntls-cluster no", ClusterNo, 0},
		{"tls-replication yes", ClusterNo, 0},
		{peers + "tls-replication yes", ClusterNo, 1},
	} {
		if got, warnings := mustParse(t, input(c.text)); got.TLS.Cluster != c.want || len(warnings) != c.warnings {
			t.Errorf("%q: got %s, %v; want %s and %d warnings", c.text, got.TLS.Cluster, warnings, c.want, c.warnings)
		}
	}
}

// checkTolerated checks that a new node refuses a configuration, and that a node with a cluster reports it.
func checkTolerated(t *testing.T, in Input, want string) {
	t.Helper()
	if _, _, err := Parse(in); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("new node: got %v; want %s", err, want)
	}
	in.HasCluster = func(string) bool { return true }
	if _, w := mustParse(t, in); len(w) != 1 || w[0].Ignored || !strings.Contains(w[0].Text, want) {
		t.Errorf("node with a cluster: got %v; want %s", w, want)
	}
}

func TestUnusableCertificateStopsOnlyANewNode(t *testing.T) {
	in := input("tls-cert-file c\ntls-key-file k\ntls-ca-cert-file a\ntls-cluster yes")
	in.CheckCertificateUses = func(*Config) error { return errors.New("wrong usage") }
	checkTolerated(t, in, "wrong usage")
}
