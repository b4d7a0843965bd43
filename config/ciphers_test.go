package config

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// cipherLists maps OpenSSL cipher lists to the number of supported ciphers that they enable.
var cipherLists = map[string]int{
	"HIGH:!aNULL:!MD5": 10, "DEFAULT:!MEDIUM": 10, "DEFAULT@SECLEVEL=2": 10, "ALL:!RSA:!kRSA:@STRENGTH": 10,
	"ECDHE+AESGCM": 4, "ECDHE+AESGCM:!AES128": 2, "EECDH+AESGCM,EECDH+CHACHA20 DHE+AESGCM": 6,
	"HIGH:!SHA1:!SHA256:!SHA384": 6, "HIGH!SHA": 6, "HIGH:-AES:AES256": 6, "HIGH:!AES:AES256": 2,
	"CHACHA20:+AES": 2, "aRSA": 5, "ECDSA+TLSv1.2": 3, "HIGH:!TLSv1": 6, "HIGH:!SSLv3": 10, "FIPS": 8,
	"HIGH:!CBC": 6, "kECDHE:!aECDSA": 5, "HIGH:!ECDHE-RSA-AES128-SHA": 9, "HIGH:!ECDH": 0, "RSA": 0,
	"ECDHE-RSA-AES256-GCM-SHA384:DHE-RSA-AES256-GCM-SHA384": 1,
}

func TestCipherListsSelectTheSameCiphersAsOpenSSL(t *testing.T) {
	// Other versions differ in keywords such as CBC.
	version, _ := exec.CommandContext(t.Context(), "openssl", "version").Output()
	compare := strings.HasPrefix(string(version), "OpenSSL 3.")
	for list, count := range cipherLists {
		got := selectCiphers(list)
		if len(got) != count {
			t.Errorf("%s: got %q; want %d ciphers", list, got, count)
		}
		if !compare {
			continue
		}
		out, err := exec.CommandContext(t.Context(), "openssl", "ciphers", list).Output()
		if err != nil {
			t.Fatalf("openssl ciphers %s: %v", list, err)
		}
		enabled := strings.Split(strings.TrimSpace(string(out)), ":")
		for _, c := range supportedCiphers {
			if want := slices.Contains(enabled, c.openSSLName); slices.Contains(got, c.goName) != want {
				t.Errorf("%s: got %q; want %s enabled: %t", list, got, c.openSSLName, want)
			}
		}
	}
}

func TestRestrictionsThatCannotBeAppliedStopOnlyANewNode(t *testing.T) {
	for line, want := range map[string]string{
		"tls-ciphersuites TLS_AES_256_GCM_SHA384": "tls-protocols TLSv1.2 and tls-ciphers AES256+AESGCM",
		"tls-ciphers DHE+AESGCM":                  "none of these ciphers is supported",
		"tls-ciphers HIGH:@SECLEVEL=3":            "@SECLEVEL=3 is not supported",
		"rename-command SHUTDOWN":                 "wrong number of arguments",
		`rename-command PING ""`:                  "Sentinel clients need PING",
		`rename-command client ""`:                "Sentinel clients need CLIENT",
		"rename-command sentinel hidden":          "Sentinel clients need SENTINEL",
	} {
		checkTolerated(t, input(line), want)
	}
}

func TestApplicableCipherLinesCauseNoWarning(t *testing.T) {
	for text, count := range map[string]int{
		"tls-ciphers HIGH:!aNULL:!MD5": 10,
		`tls-ciphersuites ""`:          0,
		"tls-ciphersuites TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:TLS_AES_128_GCM_SHA256": 0,
		"tls-ciphersuites TLS_AES_256_GCM_SHA384\ntls-protocols TLSv1.2\ntls-ciphers AES256+AESGCM":   2,
		"tls-ciphers DHE+AESGCM\ntls-protocols TLSv1.3":                                               0,
	} {
		if c, warnings := mustParse(t, input(text)); len(c.TLS.Ciphers) != count || len(warnings) > 0 {
			t.Errorf("%q: got %q, %v; want %d ciphers and no warning", text, c.TLS.Ciphers, warnings, count)
		}
	}
}

func TestMigrationKeepsRestrictions(t *testing.T) {
	want := []string{
		`rename-command SHUTDOWN ""`, "rename-command ACL hidden", "tls-ciphers ECDHE+AESGCM:!AES128",
		"tls-ciphersuites TLS_AES_256_GCM_SHA384",
	}
	access, _, err := ParseSentinelAccess(input(strings.Join(want, "\n") + "\nsentinel monitor m 10.0.0.1 6379 1"))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range want {
		if !slices.Contains(access.Lines, line) {
			t.Errorf("got %q; want the line %s", access.Lines, line)
		}
	}
}

func TestShowWithholdsNewCommandNames(t *testing.T) {
	c, _ := mustParse(t, input("rename-command ACL hidden\nrename-command hidden hidden2"))
	shown := strings.Join(c.Show(), "\n")
	if strings.Contains(shown, "hidden") || !strings.Contains(shown, "rename-command acl") {
		t.Errorf("got\n%s\nwant the renamed command without its new names", shown)
	}
}
