package ctl

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// renewWithin is the remaining lifetime at which a certificate is renewed. The doctor starts to
// warn at the same remaining lifetime.
const renewWithin = 30 * 24 * time.Hour

// renewCertificates renews the expiring certificates that "tls init" created in dir, including the
// CA certificate, and prints where to install the new files. It also updates the copy of ca.crt in
// each subdirectory. A failure in one subdirectory does not stop the others.
func renewCertificates(ctx context.Context, a *app, dir string) error {
	out, caFile := a.console, filepath.Join(dir, "ca.crt")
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
	text, err := userfile.Read(caFile)
	if err != nil {
		return err
	}
	ca := []byte(text)
	entries, err := os.ReadDir(dir)
	errs := []error{err}
	var copies []renewedFile
	for _, e := range entries {
		file := filepath.Join(dir, e.Name(), "node.crt")
		setting, caSetting := "tls-cert-file", "tls-ca-cert-file"
		if e.Name() == "client" {
			file = filepath.Join(dir, "client", "client.crt")
			setting, caSetting = "cert", "cacert"
		}
		if _, err := os.Stat(file); !e.IsDir() || errors.Is(err, fs.ErrNotExist) {
			continue
		}
		renewed, err := renewCertificate(out, authority, file)
		if renewed {
			copies = append(copies, renewedFile{path: file, host: e.Name(), hostCert: file, setting: setting})
		}
		own := filepath.Join(dir, e.Name(), "ca.crt")
		if err == nil {
			if renewed, err = certs.Update(own, ca); renewed {
				copies = append(copies, renewedFile{path: own, host: e.Name(), hostCert: file, setting: caSetting})
			}
		}
		errs = append(errs, err)
	}
	if err = errors.Join(errs...); len(copies) > 0 {
		out.Linef("\nInstall the new files, in any order:%s\n"+
			"If a file that you replace also contains other certificates or a private key, keep them in the file.\n"+
			"The private keys have not changed. Nodes load the new files within ten seconds, without a restart.",
			installSteps(copies, askCertificateFiles(ctx, a)))
	} else if err == nil {
		out.Linef(
			"\nNo certificate in this directory expires within 30 days. If a node reports an expiring certificate, it has outdated files.\n" +
				"Copy the files from that node's directory to the paths in its tls-cert-file and tls-ca-cert-file.",
		)
	}
	return err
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
