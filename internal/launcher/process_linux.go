package launcher

import "syscall"

// ownGroup returns attributes that shield the child from terminal signals and kill it when its
// parent dies.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
