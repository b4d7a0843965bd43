package config

import (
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
