package provision

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// minHosts is the size of the smallest cluster that survives the loss of a host. The limit also keeps a mistyped
// directory from giving an added host new secrets.
const minHosts = 3

// defaultGRPCPort is the grpc-port of nodeTemplate.
const defaultGRPCPort = 26479

// Request describes the directories that [Generate] writes.
type Request struct {
	// Dir is the parent of the hosts' directories.
	Dir string
	// Hosts are IP addresses or host names.
	Hosts []string
	// TLS creates a CA and certificates.
	TLS bool
	// SentinelConf optionally names the configuration file of a Redis Sentinel that the cluster replaces.
	SentinelConf string
	// SecretsDir optionally has the secret and the passwords, which are random otherwise.
	SecretsDir string
	// Replace optionally names a host of the cluster in Dir that leaves it.
	Replace string
}

// cluster is the starting point for new host directories.
type cluster struct {
	// files are the template, or the files of the host that was added last.
	files fileSet
	// peers are the nodes so far, as HOST:GRPCPORT.
	peers                     []string
	grpcPort, bootstrapExpect int
	tls                       bool
}

// Generate writes the directory of each host that has none yet, and prints the next steps. If r.Dir already has a
// cluster, the hosts are added to it. Only r.Replace makes it change existing files.
func Generate(out *console.Console, r Request) error {
	if err := checkHosts(r.Hosts); err != nil {
		return exit.Usagef("%w", err)
	}
	c, err := openCluster(out, r)
	if err != nil {
		return err
	}
	if r = c.withKnownSpellings(r); r.Replace != "" {
		if err := c.dropPeer(r); err != nil {
			return err
		}
	}
	result := generated{Dir: r.Dir, Created: []string{}, Unchanged: []string{}}
	for _, host := range r.Hosts {
		if exists(filepath.Join(r.Dir, host, nodeConf)) {
			result.Unchanged = append(result.Unchanged, host)
		} else {
			result.Created = append(result.Created, host)
		}
	}
	sets, added := c.filesFor(result.Created)
	for _, host := range result.Created {
		if err := checkVacant(filepath.Join(r.Dir, host), sets[host]); err != nil {
			return err
		}
	}
	if len(sets) > 0 {
		first := sets[result.Created[0]]
		settings, err := first.afterMigration().settings()
		if err != nil {
			return exit.Usagef("%w", err)
		}
		result.Ports, result.peers = portsOf(settings), settings.Peers
		result.migration, result.added, result.tls = first.isMigration(), added, c.tls
		result.clientPasswordFile = first.clientPasswordFile()
		defer out.DelayExit("writing the directories")()
		if err := writeDirectories(r.Dir, result.Created, sets, c.tls); err != nil {
			return err
		}
	}
	if r.Replace != "" {
		result.Retired = r.Replace
		if result.updates, err = retire(r.Dir, r.Replace, c.peersWith(r.Hosts), r.Hosts); err != nil {
			return err
		}
	}
	return result.print(out)
}

// checkHosts returns an error unless each host is a distinct address that other hosts can reach.
func checkHosts(hosts []string) error {
	for i, host := range hosts {
		if _, _, err := net.SplitHostPort(host); err == nil {
			return fmt.Errorf("%q has a port; give only the IP address or the host name", host)
		}
		addr, err := raftfsm.NewAddr(host, defaultGRPCPort)
		if err == nil {
			err = raftfsm.CheckHost(host)
		}
		switch {
		case err != nil:
			return err
		case strings.HasPrefix(host, "-"):
			return fmt.Errorf("%s is neither an IP address nor a host name", host)
		case addr.IsLoopback():
			return fmt.Errorf("%s is a loopback address, which other hosts cannot reach; "+
				"to try a cluster on one machine, run sentinelctl demo", host)
		case slices.Contains([]string{clientDir, caCert, caKey}, host):
			return fmt.Errorf("the name %s is reserved for certificates; use the host's IP address or full name", host)
		case slices.ContainsFunc(hosts[:i], isSameHost(host)):
			return fmt.Errorf("%s is listed twice", host)
		}
	}
	return nil
}

// isSameHost returns a function that reports whether its argument is a spelling of host.
func isSameHost(host string) func(other string) bool {
	canonical := func(host string) string {
		if ip, err := netip.ParseAddr(host); err == nil {
			return ip.Unmap().String()
		}
		return strings.ToLower(strings.TrimSuffix(host, "."))
	}
	return func(other string) bool { return canonical(other) == canonical(host) }
}

// withKnownSpellings returns r with the cluster's own spelling of each host that the cluster already has.
func (c *cluster) withKnownSpellings(r Request) Request {
	known := hostsOf(c.peers)
	respell := func(host string) string {
		if i := slices.IndexFunc(known, isSameHost(host)); i >= 0 {
			return known[i]
		}
		return host
	}
	r.Replace, r.Hosts = respell(r.Replace), slices.Clone(r.Hosts)
	for i, host := range r.Hosts {
		r.Hosts[i] = respell(host)
	}
	return r
}

// openCluster returns the cluster in r.Dir, or else a new one.
func openCluster(out *console.Console, r Request) (*cluster, error) {
	c, err := readCluster(r.Dir)
	isNew := c == nil
	switch {
	case err != nil:
		return nil, err
	case isNew && r.Replace != "":
		return nil, exit.Usagef("--replace: %s has no cluster; point --dir at the directory that init wrote", r.Dir)
	case isNew:
		c, err = newCluster(out, r)
	case r.SentinelConf != "" || r.TLS && !c.tls:
		return nil, exit.With(exit.Refused, fmt.Errorf("%s already has the files of a cluster, and added hosts get "+
			"the same settings; omit --tls and --from-sentinel-conf, or choose another --dir for a new cluster", r.Dir))
	}
	if err != nil || r.SecretsDir == "" {
		return c, err
	}
	given, err := readSecrets(out, r.SecretsDir, c.files.has(appPasswordFile))
	switch {
	case err != nil:
		return nil, exit.Usagef("--secrets: %w", err)
	case isNew:
		c.files.setSecrets(given)
	case !c.files.hasSecrets(given):
		return nil, exit.With(exit.Refused, fmt.Errorf("%s already has the files of a cluster, with other secrets "+
			"than those in %s; nothing was written; choose an empty --dir", r.Dir, r.SecretsDir))
	}
	return c, nil
}

// readCluster returns the cluster whose host directories are in dir, or nil if there are none.
func readCluster(dir string) (*cluster, error) {
	hosts, err := hostDirectories(dir)
	if err != nil {
		return nil, err
	}
	var latest *cluster
	for _, host := range hosts {
		set, err := readFileSet(filepath.Join(dir, host))
		if err != nil {
			return nil, err
		}
		s, err := set.settings()
		if err != nil {
			return nil, exit.Usagef("%s: %w", filepath.Join(dir, host), err)
		}
		if latest == nil || len(s.Peers) > len(latest.peers) {
			latest = &cluster{set, s.Peers, s.GRPCPort, s.BootstrapExpect, set.has(nodeCert)}
		}
	}
	return latest, nil
}

// hostDirectories returns the names of the complete host directories in dir.
func hostDirectories(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var hosts []string
	for _, e := range entries {
		if exists(filepath.Join(dir, e.Name(), nodeConf)) {
			hosts = append(hosts, e.Name())
		}
	}
	return hosts, nil
}

// newCluster returns a cluster of r.Hosts with new secrets.
func newCluster(out *console.Console, r Request) (*cluster, error) {
	if len(r.Hosts) < minHosts {
		return nil, exit.Usagef("a new cluster needs at least %d hosts; to add a host to a cluster, point --dir at "+
			"the directory that init has written for it (%s has no cluster)", minHosts, r.Dir)
	}
	if len(r.Hosts)%2 == 0 {
		out.Noticef("warning: %d nodes tolerate no more failures than %d; an odd number is better",
			len(r.Hosts), len(r.Hosts)-1)
	}
	c := &cluster{files: newFileSet(r.TLS), grpcPort: defaultGRPCPort, bootstrapExpect: len(r.Hosts), tls: r.TLS}
	for _, host := range r.Hosts {
		c.peers = append(c.peers, c.peerOf(host))
	}
	if r.SentinelConf == "" {
		return c, nil
	}
	sentinel, err := readSentinel(out, r.SentinelConf)
	if err != nil {
		return nil, exit.Usagef("--from-sentinel-conf: %w", err)
	}
	c.files = migrationFileSet(sentinel, r.Hosts[0])
	final := c.files.afterMigration().forHost(r.Hosts[0], c.peers, c.bootstrapExpect)
	if _, _, err := config.Parse(final.input()); err != nil {
		return nil, exit.Usagef("the nodes cannot use the settings of %s: %w", r.SentinelConf, err)
	}
	for _, notice := range migrationNotices(sentinel) {
		out.Noticef("%s", notice)
	}
	return c, nil
}

func (c *cluster) peerOf(host string) string { return net.JoinHostPort(host, strconv.Itoa(c.grpcPort)) }

// peersWith returns the peers after the hosts have been added.
func (c *cluster) peersWith(hosts []string) []string {
	peers := slices.Clone(c.peers)
	for _, host := range hosts {
		if !slices.Contains(hostsOf(c.peers), host) {
			peers = append(peers, c.peerOf(host))
		}
	}
	return peers
}

// filesFor returns the files of the given hosts, and reports whether any host is added to the cluster. An added host
// only joins, so that several of them can never form a second cluster.
func (c *cluster) filesFor(hosts []string) (sets map[string]fileSet, added bool) {
	peers := c.peersWith(hosts)
	sets = map[string]fileSet{}
	for _, host := range hosts {
		if slices.Contains(hostsOf(c.peers), host) {
			sets[host] = c.files.forHost(host, c.peers, c.bootstrapExpect)
		} else {
			sets[host] = c.files.afterMigration().forHost(host, peers, 0)
		}
	}
	return sets, len(peers) > len(c.peers)
}

// hostsOf returns the hosts of addresses in the form HOST:PORT.
func hostsOf(peers []string) []string {
	hosts := make([]string, len(peers))
	for i, peer := range peers {
		hosts[i], _, _ = net.SplitHostPort(peer)
	}
	return hosts
}

// checkVacant returns an error if dir has a file of the set.
func checkVacant(dir string, set fileSet) error {
	for _, f := range hostFiles {
		if file := filepath.Join(dir, f.name); set.has(f.name) && exists(file) {
			return exit.With(exit.Refused, fmt.Errorf("%s already exists, but its directory has no %s; "+
				"nothing was written; move %s away, and run the command again", file, nodeConf, dir))
		}
	}
	return nil
}

// writeDirectories creates the files of the hosts. After an error, it removes them again, except for certificates,
// which the next attempt uses.
func writeDirectories(dir string, hosts []string, sets map[string]fileSet, useTLS bool) (err error) {
	if useTLS {
		if err := IssueCertificates(dir, hosts, func(string, ...any) {}); err != nil {
			return err
		}
	}
	var created []string
	defer func() {
		if err != nil {
			for _, file := range created {
				err = errors.Join(err, os.Remove(file))
			}
		}
	}()
	for _, host := range hosts {
		if err := os.MkdirAll(filepath.Join(dir, host), 0o700); err != nil {
			return err
		}
		for _, f := range hostFiles {
			if !sets[host].has(f.name) {
				continue
			}
			file, err := os.OpenFile(filepath.Join(dir, host, f.name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode())
			if err != nil {
				return err
			}
			created = append(created, file.Name())
			_, err = file.WriteString(sets[host][f.name])
			if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
				return err
			}
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
