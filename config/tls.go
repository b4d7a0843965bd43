package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// TLS holds the TLS directives. The daemon reads the files that they name.
type TLS struct {
	// Port serves the Sentinel protocol over TLS. 0 disables it.
	Port int
	// Cert and Key are PEM files, and KeyPass decrypts the key. ClientCert, ClientKey and
	// ClientKeyPass are the equivalents for outgoing connections, if those use another certificate.
	Cert, Key, KeyPass                   string
	ClientCert, ClientKey, ClientKeyPass string
	CAFile, CADir                        string
	// AuthClients determines whether clients must present a certificate: AuthYes, AuthNo or
	// AuthOptional.
	AuthClients string
	// ClientUser selects the certificate field that names the user of a Sentinel protocol client:
	// UserOff, UserCN or UserURI.
	ClientUser string
	// Versions lists the allowed versions, "1.2" and "1.3". If it is empty, both are allowed.
	Versions []string
	// Ciphers lists the TLS 1.2 cipher suites by their Go names. If it is empty, Go's defaults
	// apply.
	Ciphers []string
	// Groups lists the key exchange groups, from supportedGroups. If it is empty, Go's defaults apply.
	Groups []string
	// VerifyHostnames requires a server's certificate to match the host that was dialed.
	VerifyHostnames bool
	// Replication enables TLS for connections to Redis, unless a master's tls option overrides it.
	// HTTP enables TLS on http-port, and Proxy on the proxy ports.
	Replication, HTTP, Proxy bool
	// Cluster determines whether gRPC and Raft use TLS: ClusterNo, ClusterOptional or ClusterYes.
	Cluster string
}

// The values of tls-auth-clients, tls-auth-clients-user and tls-cluster.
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

// tlsDirectives returns the TLS directives: those of Redis, and sentineld's own additions.
func tlsDirectives() []directive {
	file := func(name string, at func(*Config) *string) directive { return singleValue(name, wantFile, at, setText) }
	password := func(name string, at func(*Config) *string) directive {
		d := singleValue(name, "a password", at, func(to *string, v string) error { *to = v; return nil })
		d.secret, d.field = true, nil
		return d
	}
	list := func(name, expected, sep string, at func(*Config) *[]string, set func(*[]string, string) error) directive {
		d := singleValue(name, expected, at, set)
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
		enumDirective("tls-auth-clients", func(c *Config) *string { return &c.TLS.AuthClients }, AuthYes, AuthNo,
			AuthOptional),
		enumDirective("tls-auth-clients-user", func(c *Config) *string { return &c.TLS.ClientUser }, UserOff,
			UserCN, UserURI),
		list("tls-protocols", `"TLSv1.2 TLSv1.3", or one of them`,
			" ", func(c *Config) *[]string { return &c.TLS.Versions }, setProtocols),
		list("tls-ciphers", "an OpenSSL cipher list",
			":", func(c *Config) *[]string { return &c.TLS.Ciphers }, setCiphers),
		// checkCiphers accepts only the values that need no action.
		{name: "tls-ciphersuites", set: func(*Config, []string) error { return nil }},
		list("tls-groups", "a colon-separated list of OpenSSL group names",
			":", func(c *Config) *[]string { return &c.TLS.Groups }, setGroups),
		{name: "tls-expected-peer-name", minArgs: 1, expected: "an empty string", set: refusePeerName},
		boolDirective("tls-verify-hostnames", func(c *Config) *bool { return &c.TLS.VerifyHostnames }),
		boolDirective("tls-replication", func(c *Config) *bool { return &c.TLS.Replication }),
		boolDirective("http-tls", func(c *Config) *bool { return &c.TLS.HTTP }),
		boolDirective("tls-proxy", func(c *Config) *bool { return &c.TLS.Proxy }),
		enumDirective("tls-cluster", func(c *Config) *string { return &c.TLS.Cluster }, ClusterNo,
			ClusterOptional, ClusterYes),
	}
}

// setProtocols stores the allowed TLS versions. It ignores TLS 1.0 and 1.1, which old sample
// configurations list, and fails if no version is left or a version is unknown.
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
		return errors.New(
			"TLS 1.0 and 1.1 are insecure and not supported; use, for example: tls-protocols \"TLSv1.2 TLSv1.3\"",
		)
	}
	return nil
}

// supportedGroups lists the OpenSSL names of the key exchange groups that Go implements.
var supportedGroups = []string{
	"X25519", "P-256", "P-384", "P-521", "X25519MLKEM768", "SecP256r1MLKEM768", "SecP384r1MLKEM1024",
}

// groupAliases maps OpenSSL's other names of a group to the one in supportedGroups.
var groupAliases = map[string]string{
	"prime256v1": "P-256", "secp256r1": "P-256", "secp384r1": "P-384", "secp521r1": "P-521",
}

// setGroups stores a list of key exchange groups. It fails on any other word, because that may be an
// OpenSSL rule that removes a group. An empty value selects the defaults, as in Redis.
func setGroups(to *[]string, v string) error {
	*to = nil
	if v == "" {
		return nil
	}
	for name := range strings.SplitSeq(v, ":") {
		alias := groupAliases[strings.ToLower(name)]
		i := slices.IndexFunc(supportedGroups, func(g string) bool { return g == alias || strings.EqualFold(g, name) })
		if i < 0 {
			return fmt.Errorf("%q is not a supported group; use only %s", name, strings.Join(supportedGroups, ", "))
		}
		*to = append(*to, supportedGroups[i])
	}
	return nil
}

var errPeerName = errors.New(
	"sentineld cannot require a fixed name in certificates, and ignoring this line would weaken TLS; " +
		"replace it with tls-verify-hostnames yes, or use a CA that signs only the certificates of this deployment",
)

// refusePeerName rejects tls-expected-peer-name, unless its value is empty and so restricts nothing.
func refusePeerName(_ *Config, names []string) error {
	if strings.Join(names, "") != "" {
		return errPeerName
	}
	return nil
}

// Serves reports whether any port of the node needs a certificate.
func (t TLS) Serves() bool { return t.Port != 0 || t.HTTP || t.Proxy || t.Cluster != ClusterNo }

// Used reports whether the configuration enables TLS on any port or for connections to Redis.
func (t TLS) Used() bool { return t.Serves() || t.Replication }

// checkTLS records a fault if a required certificate, key or CA is not configured. If TLS is used
// and there is no fault so far, it also checks the files with in.CheckCertificates.
func (p *parser) checkTLS(in Input) {
	t, before := &p.config.TLS, len(p.faults)
	for _, pair := range []struct{ cert, key, directive string }{
		{t.Cert, t.Key, "tls-"}, {t.ClientCert, t.ClientKey, "tls-client-"},
	} {
		switch {
		case pair.cert != "" && pair.key == "":
			p.addFault(p.locationOf(pair.directive+"cert-file"),
				"%scert-file needs the certificate's key; add the line: %[1]skey-file PATH", pair.directive)
		case pair.cert == "" && pair.key != "":
			p.addFault(p.locationOf(pair.directive+"key-file"),
				"%skey-file needs its certificate; add the line: %[1]scert-file PATH", pair.directive)
		}
	}
	if len(p.faults) > before {
		return
	}
	worksWithTLS12 := func(group string) bool { return !strings.Contains(group, "MLKEM") }
	if slices.Equal(t.Versions, []string{"1.2"}) && len(t.Groups) > 0 &&
		!slices.ContainsFunc(t.Groups, worksWithTLS12) {
		p.addFault(p.locationOf("tls-groups"), "every group in tls-groups needs TLSv1.3, but tls-protocols allows "+
			"only TLSv1.2, so every handshake would fail; add a group such as X25519")
	}
	serving := map[string]bool{
		"tls-port": t.Port != 0, "http-tls": t.HTTP, "tls-proxy": t.Proxy, "tls-cluster": t.Cluster != ClusterNo,
	}
	for _, name := range []string{"tls-port", "http-tls", "tls-proxy", "tls-cluster"} {
		if serving[name] && t.Cert == "" && t.Key == "" {
			p.addFault(
				p.locationOf(name),
				"%s needs a certificate; add the lines: tls-cert-file PATH and tls-key-file PATH (sentinelctl tls init creates these files)",
				name,
			)
			return
		}
	}
	if t.Serves() && t.AuthClients != AuthNo && t.CAFile == "" && t.CADir == "" {
		p.addFault(p.locationOf("tls-cert-file"),
			"client certificates cannot be verified (tls-auth-clients %s) because no CA is configured; "+
				"add the line: tls-ca-cert-file PATH, or tls-auth-clients no", t.AuthClients)
		return
	}
	if t.Used() && len(p.faults) == 0 && in.CheckCertificates != nil {
		if err := in.CheckCertificates(p.config.TLS); err != nil {
			p.addFault(p.locationOf("tls-cert-file"), "certificates: %v", err)
		}
	}
}

// PrefersClusterTLS reports whether tls-cluster is optional only by default. The operator has then not
// chosen the certificates for connections between nodes, so those connections must work without them.
func (c *Config) PrefersClusterTLS() bool {
	return c.TLS.Cluster == ClusterOptional && c.Location("tls-cluster") == Location{}
}

// finishNodeTLS applies the default of tls-cluster, and checks that peers would accept the certificates.
// It runs after checkTLS, because the default must not make a configuration invalid.
func (p *parser) finishNodeTLS(in Input) {
	if len(p.faults) > 0 {
		return
	}
	c := &p.config
	p.recordLocations()
	if c.TLS.Serves() && in.CheckCertificateUses != nil {
		if err := in.CheckCertificateUses(c); err != nil {
			p.addTolerable(p.locationOf("tls-cert-file"), "certificates: %v", err)
		}
	}
	if _, given := p.applied["tls-cluster"]; given || !c.TLS.Replication {
		return
	}
	var err error
	if c.TLS.Cert == "" {
		err = errors.New("add the lines: tls-cert-file PATH and tls-key-file PATH")
	} else if c.TLS.Cluster = ClusterOptional; in.CheckCertificateUses != nil {
		err = in.CheckCertificateUses(c)
	}
	if err != nil && len(c.Peers) > 0 {
		p.warn(p.locationOf("tls-replication"), "Redis passwords may travel between the nodes in plaintext, "+
			"because this node has no certificate that other nodes accept; %v", err)
	}
}
