package provision

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// The paths and the account of the packaged service.
const (
	configDir   = "/etc/sentineld"
	dataDir     = "/var/lib/sentineld"
	serviceUser = "sentineld"
)

// The files in a host's directory.
const (
	nodeConf   = "sentineld.conf"
	accessConf = "access.conf"
	ctlConf    = "sentinelctl.conf"
	secretFile = "secret"
	// passwordFile has the password of adminUser, and appPasswordFile that of the default user. A migration and the
	// directories of v0.16.0 have no appPasswordFile.
	passwordFile    = "password"
	appPasswordFile = "app-password"
	// In a migration, portsConf disables the Sentinel ports until the operator replaces it with nextPortsConf.
	portsConf     = "ports.conf"
	nextPortsConf = "ports.conf.next"
	caCert        = "ca.crt"
	nodeCert      = "node.crt"
	nodeKey       = "node.key"
)

// hostFile describes a file in a host's directory.
type hostFile struct {
	name string
	// secret restricts the file to its owner. On the host, that is the service's user.
	secret bool
	// required is false for files that only some setups have.
	required bool
	// certificate marks the files that [IssueCertificates] writes.
	certificate bool
}

// hostFiles lists all files that a host can have. nodeConf is last, because it marks a directory as complete.
var hostFiles = []hostFile{
	{name: secretFile, secret: true, required: true},
	{name: passwordFile, secret: true, required: true},
	{name: appPasswordFile, secret: true},
	{name: accessConf, secret: true, required: true},
	{name: ctlConf, required: true},
	{name: portsConf},
	{name: nextPortsConf},
	{name: caCert, certificate: true},
	{name: nodeCert, certificate: true},
	{name: nodeKey, certificate: true, secret: true},
	{name: nodeConf, required: true},
}

func (f hostFile) mode() fs.FileMode {
	if f.secret {
		return 0o600
	}
	return 0o644
}

// installedPath returns the path of the file on its host.
func (f hostFile) installedPath() string {
	if f.certificate {
		return path.Join(configDir, "tls", f.name)
	}
	return path.Join(configDir, f.name)
}

// fileSet maps the names of a host's files to their contents.
type fileSet map[string]string

// readFileSet reads the directory of a host. It ignores files that are not in hostFiles.
func readFileSet(dir string) (fileSet, error) {
	set := fileSet{}
	for _, f := range hostFiles {
		content, err := userfile.ReadVerbatim(filepath.Join(dir, f.name))
		if errors.Is(err, fs.ErrNotExist) && !f.required {
			continue
		}
		if err != nil {
			return nil, err
		}
		// The files are installed without a byte order mark, except for the secret; see [files.ReadMarkedSecret].
		if f.name != secretFile {
			content = strings.TrimPrefix(content, userfile.ByteOrderMark)
		}
		set[f.name] = content
	}
	return set, nil
}

func (s fileSet) has(name string) bool {
	_, ok := s[name]
	return ok
}

// clientPasswordFile returns the name of the file that has the password of the default user.
func (s fileSet) clientPasswordFile() string {
	if s.has(appPasswordFile) {
		return appPasswordFile
	}
	return passwordFile
}

// isMigration reports whether the files keep the Sentinel ports free for a Redis Sentinel.
func (s fileSet) isMigration() bool { return s.has(nextPortsConf) }

// input returns the node's configuration as it will be installed. It reads other included files from this machine.
func (s fileSet) input() config.Input {
	return nodeInput(func(name string) (string, error) {
		if dir, base := path.Split(name); dir == configDir+"/" && s.has(base) {
			return s[base], nil
		}
		return userfile.Read(name)
	})
}

// nodeInput returns the sources from which the packaged service reads its configuration.
func nodeInput(read func(path string) (string, error)) config.Input {
	return config.Input{
		Args: []string{path.Join(configDir, nodeConf)}, Env: []string{"STATE_DIRECTORY=" + dataDir},
		HostName: "node", WorkDir: "/", Read: read, Glob: filepath.Glob,
	}
}

// settings returns the peers, the ports and the addresses that the files configure.
func (s fileSet) settings() (*config.Config, error) {
	c, err := config.ParseOnly(s.input(), "cluster-peers", "bootstrap-expect", "announce-ip", "dir",
		"port", "tls-port", "grpc-port", "raft-port", "http-port")
	if err != nil {
		return nil, fmt.Errorf("invalid configuration: %w", err)
	}
	return c, nil
}
