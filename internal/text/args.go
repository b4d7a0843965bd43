package text

import "strings"

// Args returns a name and flags as shell-quoted command arguments. A name that starts with "-" goes
// last, after "--", because a master may be named --all.
func Args(name string, flags ...string) string {
	var words []string
	for _, flag := range flags {
		words = append(words, Shell(flag))
	}
	if strings.HasPrefix(name, "-") {
		return strings.Join(append(words, "--", Shell(name)), " ")
	}
	return strings.Join(append([]string{Shell(name)}, words...), " ")
}
