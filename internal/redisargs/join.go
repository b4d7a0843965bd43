package redisargs

import (
	"fmt"
	"strings"
)

// Join returns a line that Redis and [SplitConfig] split into exactly the given arguments.
func Join(args ...string) string {
	quoted := make([]string, len(args))
	for i, arg := range args {
		quoted[i] = quote(arg)
	}
	return strings.Join(quoted, " ")
}

// quote returns arg in double quotes, unless it consists of plain ASCII characters. Go's quoting would not do, because
// Redis has no escapes such as \u.
func quote(arg string) string {
	needsQuotes := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"'\`, r) }
	if arg != "" && !strings.ContainsFunc(arg, needsQuotes) {
		return arg
	}
	quoted := []byte{'"'}
	for _, c := range []byte(arg) {
		switch {
		case c == '"' || c == '\\':
			quoted = append(quoted, '\\', c)
		case c < ' ' || c == 0x7f:
			quoted = fmt.Appendf(quoted, `\x%02x`, c)
		default:
			quoted = append(quoted, c)
		}
	}
	return string(append(quoted, '"'))
}
