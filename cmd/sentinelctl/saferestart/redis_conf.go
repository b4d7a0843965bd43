package saferestart

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/redisargs"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// maxIncludeDepth ends a cycle of included files.
const maxIncludeDepth = 16

// redisConf has the last arguments of each directive with which a service would start Redis.
type redisConf map[string][]string

// readRedisConf reads a service's configuration file and its arguments, except the one that the drop-in adds.
func readRedisConf(s service) (redisConf, error) {
	args, err := s.ownArgs()
	if err != nil {
		return nil, err
	}
	var directives [][]string
	for _, arg := range args {
		switch name, isOption := strings.CutPrefix(arg, "--"); {
		case isOption:
			directives = append(directives, []string{name})
		case len(directives) == 0:
			directives = append(directives, []string{"include", arg})
		default:
			directives[len(directives)-1] = append(directives[len(directives)-1], arg)
		}
	}
	c := redisConf{"dir": {cmp.Or(s.workDir, "/")}}
	for _, words := range directives {
		if err := c.apply(words, 0); err != nil {
			return nil, fmt.Errorf("cannot read its configuration: %w", err)
		}
	}
	return c, nil
}

// apply applies one directive, which is in an included file of the given depth.
func (c redisConf) apply(words []string, depth int) error {
	switch name := strings.ReplaceAll(strings.ToLower(words[0]), "slave", "replica"); {
	case name == "include" && len(words) == 2:
		return c.include(c.resolve(words[1]), depth+1)
	case name == "dir" && len(words) == 2:
		c[name] = []string{c.resolve(words[1])}
	default:
		c[name] = words[1:]
	}
	return nil
}

// resolve returns the absolute form of a path. Redis changes its working directory at each dir directive.
func (c redisConf) resolve(file string) string {
	if filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(c.value("dir"), file)
}

// include applies the files that match a pattern.
func (c redisConf) include(pattern string, depth int) error {
	if depth > maxIncludeDepth {
		return errors.New("the included files are nested too deeply")
	}
	files := []string{pattern}
	if strings.ContainsAny(pattern, "*?[") {
		files, _ = filepath.Glob(pattern) // An invalid pattern matches nothing, as in Redis.
	}
	for _, file := range files {
		content, err := userfile.Read(file)
		if err != nil {
			return err
		}
		for i, line := range strings.Split(content, "\n") {
			if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
				continue
			}
			words, err := redisargs.SplitConfig(line, nil)
			if err == nil && len(words) > 0 {
				err = c.apply(words, depth)
			}
			if err != nil {
				return fmt.Errorf("%s:%d: %w", file, i+1, err)
			}
		}
	}
	return nil
}

// value returns the first argument of a directive, or "".
func (c redisConf) value(name string) string {
	if len(c[name]) == 0 {
		return ""
	}
	return c[name][0]
}

// checkKind returns an error for a Sentinel and for a member of a Redis Cluster. Neither accepts the argument.
func (c redisConf) checkKind() error {
	if _, isSentinel := c["sentinel"]; isSentinel {
		return errors.New("it is a Sentinel")
	}
	if strings.EqualFold(c.value("cluster-enabled"), "yes") {
		return errors.New("it is a member of a Redis Cluster")
	}
	return nil
}

// master returns the host and the port of the replicaof directive. ok is false if Redis would start as a master.
func (c redisConf) master() (host, port string, ok bool) {
	args := c["replicaof"]
	if len(args) != 2 || strings.EqualFold(args[0], "no") {
		return "", "", false
	}
	return args[0], args[1], true
}

// ports returns the ports on which Redis listens, the one without TLS first.
func (c redisConf) ports() []string {
	return slices.DeleteFunc([]string{cmp.Or(c.value("port"), "6379"), c.value("tls-port")},
		func(port string) bool { return port == "" || port == "0" })
}

// boundIPs returns the IP addresses on which Redis listens, or nil if it listens on all or the file has a name.
func (c redisConf) boundIPs() (ips []net.IP) {
	for _, address := range c["bind"] {
		ip := net.ParseIP(strings.TrimPrefix(address, "-"))
		if ip == nil || ip.IsUnspecified() {
			return nil
		}
		ips = append(ips, ip)
	}
	return ips
}
