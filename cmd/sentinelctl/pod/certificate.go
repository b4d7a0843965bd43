package pod

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// reloadCertificate makes the pod's Redis read its TLS files again if they have changed. Open connections
// keep working.
func (h *Hooks) reloadCertificate(ctx context.Context, addr string) error {
	if h.CAFile == "" || h.Dirs.Run == "" {
		return nil
	}
	certFile := filepath.Join(filepath.Dir(h.CAFile), "tls.crt")
	cert, certErr := userfile.Read(certFile)
	ca, caErr := userfile.Read(h.CAFile)
	if err := errors.Join(certErr, caErr); err != nil {
		return err
	}
	return h.oncePerVersion("certificate", []byte(cert+ca), func() error {
		o, err := h.ownOptions(addr)
		if err != nil {
			return err
		}
		// The old certificate may have expired, or be from the old CA. The connection stays inside the pod.
		o.TLSConfig.InsecureSkipVerify, o.TLSConfig.VerifyConnection = true, nil
		own := redis.NewClient(o)
		defer func() { _ = own.Close() }()
		// Setting any TLS file reloads all of them. redis.config may have named another one than the chart.
		const setting = "tls-cert-file"
		settings, err := own.ConfigGet(ctx, setting).Result()
		if err != nil {
			return err
		}
		return own.ConfigSet(ctx, setting, settings[setting]).Err()
	})
}

// oncePerVersion calls apply, unless it has already succeeded in this pod for the same name and version.
func (h *Hooks) oncePerVersion(name string, version []byte, apply func() error) error {
	marker, sum := filepath.Join(h.Dirs.Run, name+".applied"), sha256.Sum256(version)
	if applied, err := os.ReadFile(marker); err == nil && bytes.Equal(applied, sum[:]) {
		return nil
	}
	if err := apply(); err != nil {
		return err
	}
	return writeFile(marker, bytes.NewReader(sum[:]))
}
