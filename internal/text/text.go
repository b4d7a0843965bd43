// Package text has helpers that truncate text, match keywords, format counts and quote words for a shell.
package text

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Cut truncates s to the given number of bytes without splitting a character.
func Cut(s string, most int) string {
	if len(s) <= most {
		return s
	}
	for most > 0 && !utf8.RuneStart(s[most]) {
		most--
	}
	return s[:most]
}

// CutBytes truncates s to the given number of bytes, as Redis does when it echoes an argument in an
// error. It may split a character.
func CutBytes(s string, most int) string { return s[:min(len(s), most)] }

// Shorten is like [Cut], but appends "..." if it truncates, so the result can be three bytes longer
// than most.
func Shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return Cut(s, most) + "..."
}

// MaxName is the length, in bytes, to which a message shortens a name or key from Redis or its clients.
const MaxName = 100

// ShortenWords applies [Shorten] to each space-separated word, so that one long word cannot hide the
// rest of a message.
func ShortenWords(s string, most int) string {
	if len(s) <= most {
		return s
	}
	words := strings.Split(s, " ")
	for i, word := range words {
		words[i] = Shorten(word, most)
	}
	return strings.Join(words, " ")
}

// switchSynonyms maps each value of a switch to its other spelling.
var switchSynonyms = map[string]string{"yes": "on", "on": "yes", "no": "off", "off": "no"}

// Keyword returns the lower-case keyword that a value stands for, and whether there is one. It ignores
// letter case, and treats yes as on and no as off.
func Keyword(value string, keywords ...string) (string, bool) {
	value = strings.ToLower(value)
	if slices.Contains(keywords, value) {
		return value, true
	}
	if synonym, isSwitch := switchSynonyms[value]; isSwitch && slices.Contains(keywords, synonym) {
		return synonym, true
	}
	return "", false
}

// Count formats a number with a noun, such as "1 master" or "2 masters". The plural is always word
// plus "s".
func Count[N int | int32 | uint32 | int64 | uint64](n N, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// JoinFirstFew joins the first three items and counts the rest, as in "a, b, c and 197 more".
func JoinFirstFew(items []string, between string) string {
	const named = 3
	if len(items) <= named {
		return strings.Join(items, between)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:named], between), len(items)-named)
}

// Shell quotes a word for a POSIX shell, if it needs quoting.
func Shell(word string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.:/@,+", r)
	}
	if word != "" && !strings.ContainsFunc(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// SetsDirection reports whether r is a Unicode control character that embeds, overrides or isolates
// the text direction.
func SetsDirection(r rune) bool { return r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069 }

// Bytes formats n in GiB or MiB, or in bytes if it is below 1 MiB.
func Bytes(n int64) string {
	switch {
	case n >= 1<<30:
		return fmt.Sprintf("%.1f GiB", float64(n)/(1<<30))
	case n >= 1<<20:
		return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
	}
	return fmt.Sprintf("%d bytes", n)
}

// DecimalBytes formats n in B, kB or MB.
func DecimalBytes(n int64) string {
	switch {
	case n < 10_000:
		return fmt.Sprintf("%d B", n)
	case n < 10_000_000:
		return fmt.Sprintf("%.1f kB", float64(n)/1e3)
	}
	return fmt.Sprintf("%.1f MB", float64(n)/1e6)
}
