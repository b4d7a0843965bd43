package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// cipher is a TLS 1.2 cipher suite that Go enables by default.
type cipher struct {
	openSSLName, goName string
	// keywords are the words of OpenSSL's cipher lists that select it, besides commonCipherKeywords.
	keywords string
}

// The keywords of ciphers(1) that select a supported cipher. Any other word selects only ciphers that
// are never used here, such as aNULL and MD5, or is unknown. OpenSSL skips unknown words too.
const (
	commonCipherKeywords = "ALL DEFAULT HIGH ECDH ECDHE EECDH kECDHE kEECDH "

	withECDSA = "aECDSA ECDSA "
	withRSA   = "aRSA "
	aes128GCM = "AES AES128 AESGCM FIPS TLSv1.2"
	aes256GCM = "AES AES256 AESGCM FIPS TLSv1.2"
	chaCha20  = "CHACHA20 TLSv1.2"
	aes128CBC = "AES AES128 CBC SHA SHA1 FIPS TLSv1 TLSv1.0"
	aes256CBC = "AES AES256 CBC SHA SHA1 FIPS TLSv1 TLSv1.0"
)

var supportedCiphers = []cipher{
	{"ECDHE-ECDSA-AES128-GCM-SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", withECDSA + aes128GCM},
	{"ECDHE-RSA-AES128-GCM-SHA256", "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", withRSA + aes128GCM},
	{"ECDHE-ECDSA-AES256-GCM-SHA384", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", withECDSA + aes256GCM},
	{"ECDHE-RSA-AES256-GCM-SHA384", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", withRSA + aes256GCM},
	{"ECDHE-ECDSA-CHACHA20-POLY1305", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", withECDSA + chaCha20},
	{"ECDHE-RSA-CHACHA20-POLY1305", "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", withRSA + chaCha20},
	{"ECDHE-ECDSA-AES128-SHA", "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA", withECDSA + aes128CBC},
	{"ECDHE-RSA-AES128-SHA", "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA", withRSA + aes128CBC},
	{"ECDHE-ECDSA-AES256-SHA", "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA", withECDSA + aes256CBC},
	{"ECDHE-RSA-AES256-SHA", "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA", withRSA + aes256CBC},
}

// matches reports whether every word of a selector, such as ECDHE+AESGCM, selects c.
func (c cipher) matches(selector string) bool {
	known := append(strings.Fields(commonCipherKeywords+c.keywords), c.openSSLName, c.goName)
	return !slices.ContainsFunc(strings.Split(selector, "+"), func(word string) bool {
		return !containsFold(known, word)
	})
}

func containsFold(list []string, word string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return strings.EqualFold(s, word) })
}

// cipherRule matches an operator and a selector. Rules need no separator, as in DEFAULT@SECLEVEL=2.
var cipherRule = regexp.MustCompile(`([!+@-]?)([\w.=][\w.=+-]*)`)

// isSelectedBy reports whether an OpenSSL cipher list enables c. The operators + and @ only reorder
// the list or set a security level.
func (c cipher) isSelectedBy(list string) (selected bool) {
	for _, rule := range cipherRule.FindAllStringSubmatch(list, -1) {
		switch operator := rule[1]; {
		case !c.matches(rule[2]):
		case operator == "!":
			return false
		case operator == "-" || operator == "":
			selected = operator == ""
		}
	}
	return selected
}

// selectCiphers returns the Go names of the supported ciphers that an OpenSSL cipher list enables.
func selectCiphers(list string) (names []string) {
	for _, c := range supportedCiphers {
		if c.isSelectedBy(list) {
			names = append(names, c.goName)
		}
	}
	return names
}

// setCiphers stores the ciphers of tls-ciphers. [parser.checkCiphers] reports a list that cannot be applied.
func setCiphers(to *[]string, v string) error {
	*to = selectCiphers(v)
	return nil
}

// strictProfile matches the rules that also restrict the keys and signatures of ordinary certificates.
var strictProfile = regexp.MustCompile(`@SECLEVEL=[3-9]|SUITEB\w+`)

// tls13Suites lists Go's TLS 1.3 cipher suites, with the selectors of their TLS 1.2 equivalents.
var tls13Suites = []struct{ name, equivalent string }{
	{"TLS_AES_128_GCM_SHA256", "AES128+AESGCM"},
	{"TLS_AES_256_GCM_SHA384", "AES256+AESGCM"},
	{"TLS_CHACHA20_POLY1305_SHA256", "CHACHA20"},
}

// checkCiphers records a tolerable fault if tls-ciphers or tls-ciphersuites cannot be applied.
func (p *parser) checkCiphers() {
	t := p.config.TLS
	allows := func(version string) bool { return len(t.Versions) == 0 || slices.Contains(t.Versions, version) }
	report := func(name string, check func(list string) error) {
		l, given := p.applied[name]
		if !given {
			return
		}
		if list := strings.Join(l.words[1:], ":"); list != "" { // An empty value selects the defaults.
			if err := check(list); err != nil {
				p.addTolerable(l.location, "%s cannot be applied: %v", name, err)
			}
		}
	}
	report("tls-ciphers", func(list string) error {
		if profile := strictProfile.FindString(list); profile != "" {
			return fmt.Errorf("%s is not supported; remove it, list the ciphers and tls-groups to allow, "+
				"and use a CA that signs only keys of the required strength", profile)
		}
		if len(t.Ciphers) == 0 && allows("1.2") {
			return errors.New("none of these ciphers is supported; use, for example: tls-ciphers ECDHE+AESGCM")
		}
		return nil
	})
	if allows("1.3") {
		report("tls-ciphersuites", checkTLS13Suites)
	}
}

// checkTLS13Suites returns an error if a list excludes a TLS 1.3 cipher suite that Go implements.
//
// Go offers and selects these suites regardless of its configuration, and prefers AES-128. Closing the
// connections that negotiate an excluded suite would therefore also lock out the clients and Redis
// instances that support an allowed one. A silent limit to TLS 1.2 would lock out those that require
// TLS 1.3, and leave the others with the ciphers of TLS 1.2. So the operator must choose.
func checkTLS13Suites(list string) error {
	var equivalents []string
	for _, suite := range tls13Suites {
		if containsFold(strings.Split(list, ":"), suite.name) {
			equivalents = append(equivalents, suite.equivalent)
		}
	}
	if len(equivalents) == len(tls13Suites) {
		return nil
	}
	return fmt.Errorf("with TLS 1.3, sentineld always allows AES-128-GCM, AES-256-GCM and ChaCha20-Poly1305; "+
		"remove the line, or restrict the ciphers with the lines: tls-protocols TLSv1.2 and tls-ciphers %s",
		cmp.Or(strings.Join(equivalents, ":"), "ECDHE+AESGCM"))
}
