package raftfsm

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// zeroWidthJoiner makes one emoji of several. A name may have it from feature level 10 on.
const zeroWidthJoiner = '\u200d'

// strayJoiner finds a joiner that no symbol follows: two names would look the same.
var strayJoiner = regexp.MustCompile(`\x{200d}([^\pS]|[[:ascii:]]|$)`)

// CheckNewName says why a master cannot be put under watch as name. It is stricter than [CheckName], which holds for entries that are in the log already.
func CheckNewName(name string) error {
	if strings.ContainsFunc(name, text.SetsDirection) || strayJoiner.MatchString(name) {
		return fmt.Errorf("master name %q: control characters are not allowed", name)
	}
	return CheckName(name)
}
