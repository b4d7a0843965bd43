package files

import (
	"fmt"
	"os"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/userfile"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const minSecret = 16

// ReadSecret reads a secret of at least 16 characters, which may be any bytes, from a file. An empty path gives the
// zero secret. It rejects a file that is accessible to all users, because the cluster secret is enough
// to act as a node.
func ReadSecret(path string) (raftfsm.Secret, error) {
	marked, err := ReadMarkedSecret(path)
	secret := userfile.TrimSecret(marked.Reveal())
	if !marked.IsZero() && len(secret) < minSecret {
		return raftfsm.Secret{}, tooShort(path)
	}
	return raftfsm.NewSecret(secret), err
}

// ReadMarkedSecret is like [ReadSecret], but keeps a byte order mark, which v0.16.0 takes for a part of the cluster
// secret. The handshake between nodes removes the mark unless the other node has that version.
func ReadMarkedSecret(path string) (raftfsm.Secret, error) {
	if path == "" {
		return raftfsm.Secret{}, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return raftfsm.Secret{}, err
	}
	if info.Mode().Perm()&0o007 != 0 {
		return raftfsm.Secret{},
			fmt.Errorf("%s: the file is accessible to all users (mode %04o); run chmod 600 on it", path,
				info.Mode().Perm())
	}
	text, err := userfile.ReadVerbatim(path)
	if err != nil {
		return raftfsm.Secret{}, err
	}
	secret := strings.TrimSpace(text)
	// The mark counts toward the length, so that the nodes of an existing cluster keep starting.
	if len(secret) < minSecret || len(userfile.TrimSecret(secret)) < minSecret-len(userfile.ByteOrderMark) {
		return raftfsm.Secret{}, tooShort(path)
	}
	return raftfsm.NewSecret(secret), nil
}

func tooShort(path string) error {
	return fmt.Errorf("%s: the secret must have at least %d characters", path, minSecret)
}
