//go:build !linux

package launcher

import "syscall"

// ownGroup returns attributes that shield the child from terminal signals. Only Linux can also kill
// the child when its parent dies.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
