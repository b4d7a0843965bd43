package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/certs"
)

// renewWithin is how long before its end a certificate is renewed. The doctor warns from then on.
const renewWithin = 30 * 24 * time.Hour

// renewCertificates renews what tls init has made in dir, and says what to copy where.
func (a *app) renewCertificates(dir string) error {
	caFile := filepath.Join(dir, "ca.crt")
	if _, err := os.Stat(caFile); err != nil {
		return failedf("%w: run this where tls init was run, or name its directory by --dir; certificates of another authority are renewed there", err)
	}
	authority, _, err := certs.OpenAuthority(dir, "sentineld")
	if errors.Is(err, fs.ErrNotExist) {
		return failedf("%w: put the authority's key back there. If it is lost, every node and client needs a certificate of a new authority: "+
			"sentinelctl tls init --dir NEWDIR HOST", err)
	}
	if err != nil {
		return err
	}
	if _, err := a.renew(authority, caFile); err != nil {
		return err
	}
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	errs, copies := []error{err}, ""
	for _, e := range entries {
		file, to := filepath.Join(dir, e.Name(), "node.crt"), "/etc/sentineld/tls on "+e.Name()
		if e.Name() == "client" {
			file, to = filepath.Join(dir, "client", "client.crt"), "/etc/sentineld/client where sentinelctl runs, and to applications"
		}
		if _, err := os.Stat(file); !e.IsDir() || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		renewed, err := a.renew(authority, file)
		if renewed {
			copies += "\n  " + file + " to " + to
		}
		own := filepath.Join(dir, e.Name(), "ca.crt")
		if has, _ := os.ReadFile(own); err == nil && !bytes.Contains(has, ca) {
			err = certs.Replace(own, ca)
			copies += "\n  " + own + " to " + to
		}
		errs = append(errs, err)
	}
	if err = errors.Join(errs...); copies != "" {
		a.line("\nCopy, in any order:%s\nThe keys stay as they are. A node reads new files within ten seconds, without a restart.", copies)
	} else if err == nil {
		a.line("\nNothing here ends within 30 days. A node whose certificate does has older files: copy those of its directory to /etc/sentineld/tls there.")
	}
	return err
}

// renew renews one certificate if that is due, and reports whether it did.
func (a *app) renew(authority *certs.Authority, file string) (bool, error) {
	cert, err := certs.ReadCertificate(file)
	if err != nil {
		return false, err
	}
	if time.Until(cert.NotAfter) > renewWithin {
		a.line("%s is good until %s, and left as it is", file, cert.NotAfter.Format(time.DateOnly))
		return false, nil
	}
	end, err := authority.Renew(file)
	if err == nil {
		a.line("%s renewed until %s", file, end.UTC().Format(time.DateOnly))
	}
	return err == nil, err
}
