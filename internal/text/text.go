// Package text has helpers that truncate text, format counts and quote words for a shell.
package text

import (
	"fmt"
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
