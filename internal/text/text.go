// Package text writes what people read: cut to a length, counted, and quoted for a shell.
package text

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Cut returns the beginning of s, at most so many bytes of it, and no part of a character.
func Cut(s string, most int) string {
	if len(s) <= most {
		return s
	}
	for most > 0 && !utf8.RuneStart(s[most]) {
		most--
	}
	return s[:most]
}

// CutBytes returns at most so many bytes of s, as Redis cuts a word that it repeats in an error. It may end within a character.
func CutBytes(s string, most int) string { return s[:min(len(s), most)] }

// Shorten is [Cut] for people: "..." follows what was cut.
func Shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return Cut(s, most) + "..."
}

// Count is how many there are of something: 1 master, 2 masters.
func Count[N int | int32 | uint32 | int64 | uint64](n N, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

// Few joins the first three items, and says how many more there are: "a, b, c and 197 more".
func Few(items []string, between string) string {
	const named = 3
	if len(items) <= named {
		return strings.Join(items, between)
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:named], between), len(items)-named)
}

// Shell returns a word as a POSIX shell reads it back. It is quoted only where it has to be.
func Shell(word string) string {
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("-_.:/@,+", r)
	}
	if word != "" && !strings.ContainsFunc(word, special) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// SetsDirection reports whether a character has the text behind it shown from right to left, or the other way, whatever its script.
func SetsDirection(r rune) bool { return r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069 }
