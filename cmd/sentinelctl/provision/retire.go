package provision

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
)

// retiredDir keeps the directories of replaced hosts. It cannot be the name of a host.
const retiredDir = ".retired"

// dropPeer removes the host r.Replace from the peers.
func (c *cluster) dropPeer(r Request) error {
	hosts, err := hostDirectories(r.Dir)
	i := slices.Index(hostsOf(c.peers), r.Replace)
	switch {
	case err != nil:
		return err
	case slices.Contains(r.Hosts, r.Replace):
		return exit.Usagef("a new host with the same address needs no new files; install %s on it",
			filepath.Join(r.Dir, r.Replace))
	case i < 0 && !slices.Contains(hosts, r.Replace): // An interrupted command leaves only the directory.
		return exit.Usagef("--replace: %s is not a host of the cluster in %s, which has %s", r.Replace, r.Dir,
			strings.Join(hostsOf(c.peers), ", "))
	case i >= 0:
		c.peers = slices.Delete(c.peers, i, i+1)
	}
	if n := len(c.peersWith(r.Hosts)); n < minHosts {
		return exit.Usagef("only %d hosts would remain, but a cluster needs %d; name a new host", n, minHosts)
	}
	return nil
}

// retire gives every other directory in dir the new peers, and then moves the directory of the host old away. It
// returns the commands that make the same change on the hosts, except for the new ones.
func retire(dir, old string, peers, newHosts []string) (commands []string, err error) {
	hosts, err := hostDirectories(dir)
	if err != nil {
		return nil, err
	}
	for _, host := range hosts {
		if host == old {
			continue
		}
		set, err := updatePeers(dir, host, peers)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(newHosts, host) {
			commands = append(commands, updateCommand(host, set))
		}
	}
	if !slices.Contains(hosts, old) {
		return commands, nil
	}
	if err := os.MkdirAll(filepath.Join(dir, retiredDir), 0o700); err != nil {
		return nil, err
	}
	return commands, os.Rename(filepath.Join(dir, old), freeBackupPath(filepath.Join(dir, retiredDir, old)))
}

// updatePeers writes the peers to the directory of a host, and returns its files.
func updatePeers(dir, host string, peers []string) (fileSet, error) {
	set, err := readFileSet(filepath.Join(dir, host))
	if err != nil {
		return nil, err
	}
	set.setPeers(host, peers)
	// bootstrap-expect must be 0 or a majority of the peers, and the cluster may have grown or shrunk.
	if n, _ := strconv.Atoi(set.value(nodeConf, "bootstrap-expect")); 2*n <= len(peers) || n > len(peers) {
		set[nodeConf] = setDirective(set[nodeConf], "bootstrap-expect", "0")
	}
	for _, name := range []string{ctlConf, nodeConf} {
		file := filepath.Join(dir, host, name)
		if err := atomicfile.Write(file, file+".tmp", func(out io.Writer) error {
			_, err := io.WriteString(out, set[name])
			return err
		}); err != nil {
			return nil, err
		}
	}
	return set, nil
}

// value returns the arguments of a directive in one of the files.
func (s fileSet) value(file, directive string) string {
	return strings.Join(directiveValues(s[file], directive), " ")
}

// updateCommand returns a command that copies the lines of [updatePeers] to a host. Unlike --install, it keeps all
// edits on the host.
func updateCommand(host string, set fileSet) string {
	var edits strings.Builder
	for _, name := range []string{"cluster-peers", "bootstrap-expect", "endpoints"} {
		fmt.Fprintf(&edits, "  -e 's/^%s .*/%[1]s %s/' \\\n", name,
			cmp.Or(set.value(nodeConf, name), set.value(ctlConf, name)))
	}
	return fmt.Sprintf("ssh -t %s \"sudo sed -i \\\n%s  %s %s\"", host, &edits,
		path.Join(configDir, nodeConf), path.Join(configDir, ctlConf))
}
