package detector

import (
	"iter"
	"strings"
)

// InfoFields yields the name and value of each field of an INFO reply, in order. It is for the fields
// that [ParseInfo] does not interpret. A name may occur more than once, as "module" does. The strings
// share the memory of text, so a caller that keeps one for long should clone it.
func InfoFields(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for line := range strings.Lines(text) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && !yield(name, value) {
				return
			}
		}
	}
}
