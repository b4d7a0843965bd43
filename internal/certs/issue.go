package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"
)

const (
	caLifetime   = 10 * 365 * 24 * time.Hour
	leafLifetime = 825 * 24 * time.Hour // The longest lifetime that some clients accept.
)

// Authority is a CA that signs the certificates of a cluster.
type Authority struct {
	cert *x509.Certificate
	key  crypto.Signer
	// PEM is the CA's certificate.
	PEM []byte
}

// OpenAuthority loads the CA from ca.crt and ca.key in dir. If ca.crt does not exist, it creates
// both files, with name as the CA's common name, and made is true. dir must exist.
func OpenAuthority(dir, name string) (a *Authority, made bool, err error) {
	certFile, keyFile := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "ca.key")
	if _, err := os.Lstat(certFile); err == nil {
		pair, err := Pair{Cert: certFile, Key: keyFile}.read()
		if err != nil {
			return nil, false, err
		}
		text, err := readPEM(certFile)
		return &Authority{cert: pair.Leaf, key: pair.PrivateKey.(crypto.Signer), PEM: text}, false, err
	}
	template := newTemplate(name, caLifetime)
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true,
		x509.KeyUsageCertSign|x509.KeyUsageCRLSign
	cert, key, err := sign(template, nil)
	if err != nil {
		return nil, false, err
	}
	if err := createPair(certFile, keyFile, cert, key); err != nil {
		return nil, false, err
	}
	a, _, err = OpenAuthority(dir, name)
	return a, true, err
}

// Issue writes a new key and a certificate for the given IP addresses and DNS names, with name as
// the common name. The certificate is valid for both server and client authentication. Issue fails
// if either file exists.
func (a *Authority) Issue(certFile, keyFile, name string, hosts ...string) error {
	template := newTemplate(name, leafLifetime)
	// OpenSSL treats a certificate with the same subject as its issuer as self-signed and rejects
	// it.
	template.Subject.OrganizationalUnit = []string{"member"}
	template.KeyUsage, template.ExtKeyUsage = x509.KeyUsageDigitalSignature,
		[]x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
	cert, key, err := sign(template, a)
	if err != nil {
		return err
	}
	return createPair(certFile, keyFile, cert, key)
}

// newTemplate returns a certificate template with a random serial number and name as the common
// name. It is valid from an hour ago until life from now.
func newTemplate(name string, life time.Duration) *x509.Certificate {
	// crypto/rand never fails.
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127))
	now := time.Now()
	return &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: name},
		NotBefore: now.Add(-time.Hour), NotAfter: now.Add(life), // Allow for clock skew.
	}
}

// sign generates a key and its certificate, both in PEM. If by is nil, the certificate is
// self-signed.
func sign(template *x509.Certificate, by *Authority) (cert, key []byte, err error) {
	own, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if by == nil {
		by = &Authority{cert: template, key: own}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, by.cert, own.Public(), by.key)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(own)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), nil
}

// createPair creates the key file and then the certificate file. It fails if the key does not match
// the certificate, or if either file exists. A file that was already created is not removed after
// an error.
func createPair(certFile, keyFile string, cert, key []byte) error {
	if _, err := tls.X509KeyPair(cert, key); err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		text []byte
		mode os.FileMode
	}{{keyFile, key, 0o600}, {certFile, cert, 0o644}} {
		file, err := os.OpenFile(f.name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, f.mode)
		if err != nil {
			return err
		}
		if _, err = file.Write(f.text); err == nil {
			err = file.Sync()
		}
		if err = errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}
