package raftfsm

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// zeroWidthJoiner combines several emoji into one. Master names may contain it from
// feature level 10 on.
const zeroWidthJoiner = '\u200d'

// strayJoiner matches a zero-width joiner that is not followed by a symbol. It would let two
// different names look the same.
var strayJoiner = regexp.MustCompile(`\x{200d}([^\pS]|[[:ascii:]]|$)`)

// CheckNewName returns an error if a new master cannot have this name. It is stricter than
// [CheckName], which must keep accepting the entries that are already in the log.
func CheckNewName(name string) error {
	if strings.ContainsFunc(name, text.SetsDirection) || strayJoiner.MatchString(name) {
		return fmt.Errorf("master name %q: control characters are not allowed", name)
	}
	return CheckName(name)
}
