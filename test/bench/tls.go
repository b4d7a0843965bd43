package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// tlsSetup contains the TLS addresses of sentineld and redis-sentinel, and the TLS arguments for
// redis-benchmark.
type tlsSetup struct {
	addrs [2]string
	args  []string
}

// enableTLS adds the same TLS settings to both configuration files, so that each program also
// serves a TLS port. Clients present a certificate.
func enableTLS(s *lab.Lab, files [2]string) (out tlsSetup, err error) {
	dir := s.Dir()
	authority, _, err := certs.OpenAuthority(dir, "bench")
	if err != nil {
		return out, err
	}
	ca, cert, key := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "bench.crt"), filepath.Join(dir, "bench.key")
	if err := authority.Issue(cert, key, "bench", "127.0.0.1"); err != nil {
		return out, err
	}
	out.args = []string{"--tls", "--cacert", ca, "--cert", cert, "--key", key}
	for i, file := range files {
		port, err := s.Port()
		if err != nil {
			return out, err
		}
		out.addrs[i] = fmt.Sprint("127.0.0.1:", port)
		if err := appendLines(file, fmt.Sprint("tls-port ", port), "tls-cert-file "+cert, "tls-key-file "+key,
			"tls-ca-cert-file "+ca); err != nil {
			return out, err
		}
	}
	return out, nil
}

func appendLines(path string, lines ...string) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(strings.Join(lines, "\n") + "\n")
	return errors.Join(err, f.Close())
}
