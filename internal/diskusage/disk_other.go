//go:build !linux

package diskusage

import (
	"runtime"

	"github.com/raftsentinel/raftsentinel/doctor"
)

// Of is the file system that holds a directory.
func Of(dir string) doctor.Disk {
	return doctor.Disk{Dir: dir, Unknown: "disk usage checks are not supported on " + runtime.GOOS}
}
