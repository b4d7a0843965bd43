package ctl

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/ctl/console"
	"github.com/raftsentinel/raftsentinel/internal/ctl/exit"
)

// renewWithin is the remaining lifetime at which a certificate is renewed. The doctor starts to
// warn at the same remaining lifetime.
const renewWithin = 30 * 24 * time.Hour

// renewCertificates renews the expiring certificates that "tls init" created in dir, including the
// CA certificate, and prints where to install the new files. It also updates the copy of ca.crt in
// each subdirectory. A failure in one subdirectory does not stop the others.
func renewCertificates(out *console.Console, dir string) error {
	caFile := filepath.Join(dir, "ca.crt")
	if _, err := os.Stat(caFile); err != nil {
		return exit.Failedf(
			"%w; run this command in the directory where you ran tls init, or point --dir at the certificates. "+
				"If another CA issued the certificates, renew them with that CA",
			err,
		)
	}
	authority, _, err := certs.OpenAuthority(dir, "sentineld")
	if errors.Is(err, fs.ErrNotExist) {
		return exit.Failedf(
			"%w; restore the CA key to that path. If the key is lost, create a new CA and new certificates for every node and client: "+
				"sentinelctl tls init --dir NEWDIR HOST",
			err,
		)
	}
	if err != nil {
		return err
	}
	if _, err := renewCertificate(out, authority, caFile); err != nil {
		return err
	}
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	errs, copies := []error{err}, ""
	for _, e := range entries {
		file := filepath.Join(dir, e.Name(), "node.crt")
		step, setting, caSetting := nodeInstallStep(e.Name()), "tls-cert-file", "tls-ca-cert-file"
		if e.Name() == "client" {
			file = filepath.Join(dir, "client", "client.crt")
			step, setting, caSetting = clientInstallStep, "cert", "cacert"
		}
		if _, err := os.Stat(file); !e.IsDir() || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		renewed, err := renewCertificate(out, authority, file)
		if renewed {
			copies += step(file, setting)
		}
		own := filepath.Join(dir, e.Name(), "ca.crt")
		if has, _ := os.ReadFile(own); err == nil && !bytes.Contains(has, ca) {
			err = certs.Replace(own, ca)
			copies += step(own, caSetting)
		}
		errs = append(errs, err)
	}
	if err = errors.Join(errs...); copies != "" {
		out.Linef("\nInstall the new files, in any order:%s\n"+
			"The private keys have not changed. Nodes load the new files within ten seconds, without a restart.",
			copies)
	} else if err == nil {
		out.Linef(
			"\nNo certificate in this directory expires within 30 days. If a node reports an expiring certificate, it has outdated files.\n" +
				"Copy the files from that node's directory to the paths in its tls-cert-file and tls-ca-cert-file.",
		)
	}
	return err
}

// nodeInstallStep returns a function that describes how to install a file on the node at host.
func nodeInstallStep(host string) func(file, setting string) string {
	return func(file, setting string) string {
		return fmt.Sprintf("\n  Copy %s to host %s.\n    Replace the file that the node's %q setting points to.",
			file, host, setting)
	}
}

// clientInstallStep describes how to install a file for sentinelctl and for applications.
func clientInstallStep(file, setting string) string {
	return fmt.Sprintf("\n  Copy %s to each host that runs sentinelctl.\n"+
		"    Replace the file that sentinelctl's %q setting (or --%s) points to.\n"+
		"    If your applications use this certificate, replace their copies too.", file, setting, setting)
}

// renewCertificate replaces a certificate file if it has expired or expires within renewWithin, and
// reports whether it did. It prints the expiry date in either case.
func renewCertificate(out *console.Console, authority *certs.Authority, file string) (bool, error) {
	cert, err := certs.ReadCertificate(file)
	if err != nil {
		return false, err
	}
	if time.Until(cert.NotAfter) > renewWithin {
		out.Linef("%s is valid until %s and was not changed", file, cert.NotAfter.Format(time.DateOnly))
		return false, nil
	}
	end, err := authority.Renew(file)
	if err == nil {
		out.Linef("renewed %s, now valid until %s", file, end.UTC().Format(time.DateOnly))
	}
	return err == nil, err
}
