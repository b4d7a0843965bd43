package launcher

import "path/filepath"

// ProgramOptions configure an arbitrary program.
type ProgramOptions struct {
	// Name must be unique in the launcher.
	Name string
	// Path is the executable. It is not looked up in PATH.
	Path string
	Args []string
	// Env is added to the environment, as NAME=VALUE.
	Env []string
}

// Program creates a process for an arbitrary program without starting it. The process counts as
// ready as soon as it is running.
func (l *Launcher) Program(o ProgramOptions) (*Process, error) {
	dir, err := l.createDir(o.Name)
	if err != nil {
		return nil, err
	}
	p := &Process{name: o.Name, path: o.Path, args: o.Args, env: o.Env, dir: dir, logPath: filepath.Join(dir, "log")}
	return p, l.add(p)
}

// Port allocates a free port on 127.0.0.1. The launcher never returns the same port twice.
func (l *Launcher) Port() (int, error) { return l.block.allocPort() }
