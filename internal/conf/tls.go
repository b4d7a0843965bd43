package conf

import (
	"errors"
	"slices"
	"strings"
)

// TLS is what the tls lines say. The files are read by the daemon.
type TLS struct {
	// Port serves the Sentinel protocol by TLS; 0 is off.
	Port int
	// Cert and Key are files in PEM, KeyPass opens the key; the same of what is presented to others, if that is another certificate.
	Cert, Key, KeyPass                   string
	ClientCert, ClientKey, ClientKeyPass string
	CAFile, CADir                        string
	// Clients have to present a certificate: AuthYes, AuthNo or AuthOptional.
	Clients string
	// ClientUser is what of its certificate names the user that a client of the Sentinel protocol is logged in as: UserOff, UserCN or UserURI.
	ClientUser string
	// Versions are those that are allowed, "1.2" and "1.3"; none is all.
	Versions []string
	// Ciphers are for TLS 1.2, by OpenSSL's names; none is Go's choice.
	Ciphers []string
	// Names: a server's certificate must be for the host that was dialled.
	Names bool
	// Replication dials the instances by TLS, unless a master's option says otherwise; HTTP serves http-port by it, and Proxy the proxies' ports.
	Replication, HTTP, Proxy bool
	// Cluster is of gRPC and of the replicated log: ClusterNo, ClusterOptional or ClusterYes.
	Cluster string
}

// Who has to present a certificate, and what nodes speak among themselves.
const (
	AuthYes         = "yes"
	AuthNo          = "no"
	AuthOptional    = "optional"
	UserOff         = "off"
	UserCN          = "cn"
	UserURI         = "uri"
	ClusterNo       = "no"
	ClusterOptional = "optional"
	ClusterYes      = "yes"
)

// tlsDirectives are those of Redis, tls-cluster, http-tls and tls-proxy.
func tlsDirectives() []directive {
	file := func(name string, at func(*Config) *string) directive { return singleValue(name, wantFile, at, setText) }
	password := func(name string, at func(*Config) *string) directive {
		d := singleValue(name, "a password", at, func(to *string, v string) error { *to = v; return nil })
		d.secret, d.field = true, nil
		return d
	}
	list := func(name, words, sep string, at func(*Config) *[]string, set func(*[]string, string) error) directive {
		d := singleValue(name, words, at, set)
		d.show = func(c *Config) []string { return nonEmpty(strings.Join(*at(c), sep)) }
		return d
	}
	return []directive{
		portDirective("tls-port", wantPort0+" to disable it", 0, func(c *Config) *int { return &c.TLS.Port }),
		file("tls-cert-file", func(c *Config) *string { return &c.TLS.Cert }),
		file("tls-key-file", func(c *Config) *string { return &c.TLS.Key }),
		password("tls-key-file-pass", func(c *Config) *string { return &c.TLS.KeyPass }),
		file("tls-client-cert-file", func(c *Config) *string { return &c.TLS.ClientCert }),
		file("tls-client-key-file", func(c *Config) *string { return &c.TLS.ClientKey }),
		password("tls-client-key-file-pass", func(c *Config) *string { return &c.TLS.ClientKeyPass }),
		file("tls-ca-cert-file", func(c *Config) *string { return &c.TLS.CAFile }),
		file("tls-ca-cert-dir", func(c *Config) *string { return &c.TLS.CADir }),
		enumDirective("tls-auth-clients", func(c *Config) *string { return &c.TLS.Clients }, AuthYes, AuthNo, AuthOptional),
		enumDirective("tls-auth-clients-user", func(c *Config) *string { return &c.TLS.ClientUser }, UserOff, UserCN, UserURI),
		list("tls-protocols", `"TLSv1.2 TLSv1.3", or one of them`, " ", func(c *Config) *[]string { return &c.TLS.Versions }, setProtocols),
		list("tls-ciphers", "a colon-separated list of OpenSSL cipher names", ":", func(c *Config) *[]string { return &c.TLS.Ciphers }, setCiphers),
		boolDirective("tls-verify-hostnames", func(c *Config) *bool { return &c.TLS.Names }),
		boolDirective("tls-replication", func(c *Config) *bool { return &c.TLS.Replication }),
		boolDirective("http-tls", func(c *Config) *bool { return &c.TLS.HTTP }),
		boolDirective("tls-proxy", func(c *Config) *bool { return &c.TLS.Proxy }),
		enumDirective("tls-cluster", func(c *Config) *string { return &c.TLS.Cluster }, ClusterNo, ClusterOptional, ClusterYes),
	}
}

// setProtocols passes over versions that are not safe any more where a safe one is beside them, as the lists of old examples have it.
func setProtocols(to *[]string, v string) error {
	*to = nil
	for word := range strings.FieldsFuncSeq(v, func(r rune) bool { return r == ' ' || r == ',' }) {
		switch version := strings.TrimPrefix(strings.ToLower(word), "tlsv"); version {
		case "1.2", "1.3":
			*to = append(*to, version)
		case "1", "1.0", "1.1":
		default:
			return errInvalidValue
		}
	}
	if len(*to) == 0 {
		return errors.New("TLS 1.0 and 1.1 are insecure and not supported; use, for example: tls-protocols \"TLSv1.2 TLSv1.3\"")
	}
	return nil
}

// goCipherNames are the safe suites of TLS 1.2 by OpenSSL's names, and as Go has them.
var goCipherNames = map[string]string{
	"ECDHE-ECDSA-AES128-GCM-SHA256": "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
	"ECDHE-RSA-AES128-GCM-SHA256":   "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
	"ECDHE-ECDSA-AES256-GCM-SHA384": "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
	"ECDHE-RSA-AES256-GCM-SHA384":   "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
	"ECDHE-ECDSA-CHACHA20-POLY1305": "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
	"ECDHE-RSA-CHACHA20-POLY1305":   "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
}

// setCiphers takes names. An expression such as HIGH:!aNULL is for OpenSSL to understand: Go's own choice holds then.
func setCiphers(to *[]string, v string) error {
	*to = nil
	names := strings.FieldsFunc(v, func(r rune) bool { return r == ':' || r == ',' || r == ' ' })
	if slices.ContainsFunc(names, isCipherExpression) {
		return nil
	}
	for _, name := range names {
		if known, ok := goCipherNames[strings.ToUpper(name)]; ok {
			*to = append(*to, known)
		}
	}
	if len(*to) == 0 {
		return errors.New("none of these ciphers is supported; remove the line, or use a cipher such as ECDHE-RSA-AES128-GCM-SHA256")
	}
	return nil
}

// isCipherExpression reports whether a word is a rule of OpenSSL's and not the name of a cipher.
func isCipherExpression(word string) bool {
	return !strings.Contains(word, "-") || strings.ContainsAny(word[:1], "!+-@") || strings.Contains(word, "+")
}

// Serves reports whether any port of the node needs a certificate.
func (t TLS) Serves() bool { return t.Port != 0 || t.HTTP || t.Proxy || t.Cluster != ClusterNo }

// Used reports whether the certificates are of any use.
func (t TLS) Used() bool { return t.Serves() || t.Replication }

// checkTLS finds certificates that are missing.
func (p *parser) checkTLS(in Input) {
	t, before := &p.config.TLS, len(p.faults)
	for _, pair := range []struct{ cert, key, directive string }{{t.Cert, t.Key, "tls-"}, {t.ClientCert, t.ClientKey, "tls-client-"}} {
		switch {
		case pair.cert != "" && pair.key == "":
			p.addFault(p.locationOf(pair.directive+"cert-file"), "%scert-file needs the certificate's key; add the line: %[1]skey-file PATH", pair.directive)
		case pair.cert == "" && pair.key != "":
			p.addFault(p.locationOf(pair.directive+"key-file"), "%skey-file needs its certificate; add the line: %[1]scert-file PATH", pair.directive)
		}
	}
	if len(p.faults) > before {
		return
	}
	serving := map[string]bool{"tls-port": t.Port != 0, "http-tls": t.HTTP, "tls-proxy": t.Proxy, "tls-cluster": t.Cluster != ClusterNo}
	for _, name := range []string{"tls-port", "http-tls", "tls-proxy", "tls-cluster"} {
		if serving[name] && t.Cert == "" && t.Key == "" {
			p.addFault(p.locationOf(name), "%s needs a certificate; add the lines: tls-cert-file PATH and tls-key-file PATH (sentinelctl tls init creates these files)", name)
			return
		}
	}
	if t.Serves() && t.Clients != AuthNo && t.CAFile == "" && t.CADir == "" {
		p.addFault(p.locationOf("tls-cert-file"), "client certificates cannot be verified (tls-auth-clients %s) because no CA is configured; "+
			"add the line: tls-ca-cert-file PATH, or tls-auth-clients no", t.Clients)
		return
	}
	if _, given := p.applied["tls-ciphers"]; given && len(t.Ciphers) == 0 {
		p.warn(p.locationOf("tls-ciphers"), "tls-ciphers is ignored because it is an OpenSSL expression; Go's secure default ciphers are used instead")
	}
	if t.Used() && len(p.faults) == 0 && in.Certificates != nil {
		if err := in.Certificates(p.config.TLS); err != nil {
			p.addFault(p.locationOf("tls-cert-file"), "certificates: %v", err)
		}
	}
}
