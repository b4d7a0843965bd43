package text

import (
	"fmt"
	"strings"
	"unicode"
)

// StrayText describes the part of a password that was probably saved or pasted by mistake, such as "a trailing
// space". It returns "" if there is none, and never reveals a visible character.
func StrayText(password string) string {
	switch {
	case strings.ContainsAny(password, "\r\n"):
		return "more than one line"
	case strings.HasSuffix(password, " "):
		return "a trailing space"
	case strings.HasPrefix(password, " "):
		return "a leading space"
	case strings.Contains(password, "\t"):
		return "a tab"
	}
	for _, r := range password {
		if r != ' ' && unicode.In(r, unicode.White_Space, unicode.Cc, unicode.Cf) {
			return fmt.Sprintf("an invisible character (%U)", r)
		}
	}
	return ""
}

// StrayTextHint explains why a password from the named source may be rejected, or returns "" if it has
// no [StrayText].
func StrayTextHint(source, password string) string {
	stray := StrayText(password)
	if stray == "" {
		return ""
	}
	return source + " has " + stray + "; the extra text counts as part of the password, so remove it if it is a mistake"
}
