package certs

import (
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// ReadCertificate returns the first certificate of a file.
func ReadCertificate(file string) (*x509.Certificate, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return cert, nil
}

// Renew reissues the certificate in a file, overwrites the file, and returns the new expiry time.
// The certificate must have been issued by a, and may be the CA's own. Any further certificates in
// the file are dropped. The names and the key stay the same, so old and new certificates work
// together and hosts can be updated in any order.
func (a *Authority) Renew(file string) (time.Time, error) {
	cert, err := ReadCertificate(file)
	if err != nil {
		return time.Time{}, err
	}
	if err := cert.CheckSignatureFrom(a.cert); err != nil {
		return time.Time{},
			fmt.Errorf("%s was issued by a different CA; renew it with that CA, or move it out of this directory: %w",
				file, err)
	}
	fresh := newTemplate("", leafLifetime)
	if cert.IsCA {
		fresh = newTemplate("", caLifetime)
		// The CA must stay valid for the certificates that it has already signed.
		fresh.NotBefore = cert.NotBefore
	}
	cert.SerialNumber, cert.NotBefore, cert.NotAfter = fresh.SerialNumber, fresh.NotBefore, fresh.NotAfter
	der, err := x509.CreateCertificate(rand.Reader, cert, a.cert, cert.PublicKey, a.key)
	if err != nil {
		return time.Time{}, fmt.Errorf("%s: %w", file, err)
	}
	return cert.NotAfter, Replace(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Replace atomically replaces the content of a certificate file and makes it world-readable.
func Replace(file string, text []byte) error {
	return atomicfile.Write(file, file+".tmp", func(out io.Writer) error {
		_, err := out.Write(text)
		return cmp.Or(err, os.Chmod(file+".tmp", 0o644))
	})
}
