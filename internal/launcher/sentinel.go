package launcher

import (
	"cmp"
	"fmt"
	"path/filepath"
)

// SentinelOptions configure a Redis Sentinel. The zero value monitors nothing and uses a free port.
type SentinelOptions struct {
	// Name must be unique in the launcher. The default is sentinel-PORT.
	Name string
	// Port is the port on 127.0.0.1. The default is a free port.
	Port int
	// Config holds extra lines for sentinel.conf.
	Config []string
}

// Sentinel is a Redis Sentinel process on 127.0.0.1, for comparisons and imports.
type Sentinel struct {
	*Process
	port int
	conf string
}

// Sentinel creates an original Redis Sentinel, not a sentineld node, with its directory and
// sentinel.conf. It does not start the process. The Sentinel monitors only the masters that
// o.Config names.
func (l *Launcher) Sentinel(o SentinelOptions) (*Sentinel, error) {
	path, err := l.redisServer()
	if err != nil {
		return nil, err
	}
	if o.Port == 0 {
		if o.Port, err = l.block.allocPort(); err != nil {
			return nil, err
		}
	}
	o.Name = cmp.Or(o.Name, fmt.Sprintf("sentinel-%d", o.Port))
	dir, err := l.createDir(o.Name)
	if err != nil {
		return nil, err
	}
	conf := filepath.Join(dir, "sentinel.conf")
	lines := []string{"bind 127.0.0.1", fmt.Sprintf("port %d", o.Port), fmt.Sprintf("dir %q", dir), "protected-mode no"}
	if err := writeLines(conf, append(lines, o.Config...)); err != nil {
		return nil, fmt.Errorf("%s: %w", o.Name, err)
	}
	v := &Sentinel{port: o.Port, conf: conf}
	v.Process = &Process{
		name: o.Name, path: path, args: []string{conf, "--sentinel"}, dir: dir,
		logPath: filepath.Join(dir, "log"), ready: []string{v.Addr()},
	}
	return v, l.add(v.Process)
}

// Addr returns the Sentinel's HOST:PORT.
func (v *Sentinel) Addr() string { return loopbackAddr(v.port) }

// ConfigPath returns the path of sentinel.conf.
func (v *Sentinel) ConfigPath() string { return v.conf }
