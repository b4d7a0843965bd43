package certs

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// pemCertificate matches one certificate in a PEM file.
var pemCertificate = regexp.MustCompile(`-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----`)

// ReadCertificate returns the first certificate of a file.
func ReadCertificate(file string) (*x509.Certificate, error) {
	text, err := readPEM(file)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(pemCertificate.Find(text))
	if block == nil {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return cert, nil
}

// Renew reissues the first certificate of a file in place, and returns the new expiry time. The
// certificate must have been issued by a, and may be the CA's own. The names and the key stay the
// same, so old and new certificates work together and hosts can be updated in any order.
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
	_, err = Update(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return cert.NotAfter, err
}

// Update atomically adds the certificates of a PEM bundle to a file, and reports whether the file
// has changed. Each certificate replaces its earlier version. The rest of the file stays, such as a
// chain, other CAs or a private key, and so do the file's permissions. A missing file is created.
func Update(file string, bundle []byte) (bool, error) {
	old, err := readPEM(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	text := merge(old, bundle)
	if bytes.Equal(text, old) {
		return false, nil
	}
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(file); err == nil {
		mode = info.Mode().Perm()
	}
	err = atomicfile.Write(file, file+".tmp", func(out io.Writer) error {
		_, err := out.Write(text)
		return cmp.Or(err, os.Chmod(file+".tmp", mode))
	})
	return err == nil, err
}

// merge returns text with the certificates of bundle, each in the place of its earlier versions or
// else at the end.
func merge(text, bundle []byte) []byte {
	for _, fresh := range pemCertificate.FindAll(bundle, -1) {
		text = pemCertificate.ReplaceAllFunc(text, func(old []byte) []byte {
			if identity(old) == identity(fresh) {
				return fresh
			}
			return old
		})
		if bytes.Contains(text, fresh) {
			continue
		}
		if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
			text = append(text, '\n')
		}
		text = append(append(text, fresh...), '\n')
	}
	return text
}

// identity returns the parts of a PEM certificate that a renewal keeps. An invalid certificate is
// identified by its text.
func identity(text []byte) string {
	if block, _ := pem.Decode(text); block != nil {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return string(slices.Concat(c.RawIssuer, c.RawSubject, c.RawSubjectPublicKeyInfo))
		}
	}
	return string(text)
}
