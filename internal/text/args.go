package text

import "strings"

// Args returns a name and flags as the arguments of a command, quoted for a shell. A name that begins with "-" stands last, behind "--":
// a master may be called --all.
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
