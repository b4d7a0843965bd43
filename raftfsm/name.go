package raftfsm

import (
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// CheckNewName says why a master cannot be put under watch as name. It is stricter than [CheckName], which holds for entries that are in the log already.
func CheckNewName(name string) error {
	if strings.ContainsFunc(name, text.SetsDirection) {
		return fmt.Errorf("master name %q: control characters are not allowed", name)
	}
	return CheckName(name)
}
