package text

import (
	"slices"
	"strings"
)

// Args returns a name, further positional arguments and then flags as shell-quoted command arguments. If the
// name starts with "-", the positional arguments go last, after "--", because a master may be named --all.
func Args(name string, more ...string) string {
	isFlag := func(word string) bool { return strings.HasPrefix(word, "-") }
	words := slices.Concat([]string{name}, more)
	if isFlag(name) {
		firstFlag := slices.IndexFunc(more, isFlag)
		if firstFlag < 0 {
			firstFlag = len(more)
		}
		words = slices.Concat(more[firstFlag:], []string{"--", name}, more[:firstFlag])
	}
	for i, word := range words {
		words[i] = Shell(word)
	}
	return strings.Join(words, " ")
}
