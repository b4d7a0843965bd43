package config

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxLine is the length limit of a line, in bytes.
const maxLine = 64 << 10

var (
	errUTF16 = errors.New("is UTF-16 text; save it as UTF-8")
	errNUL   = errors.New("contains NUL bytes, so it is compressed, UTF-16 or corrupt; save it as UTF-8")
)

// NormalizeText converts all line endings in the contents of a text file to "\n". It returns an error for UTF-16, for
// NUL bytes, and for a line that is too long. The error continues a sentence that begins with the file.
func NormalizeText(raw string) (string, error) {
	if strings.HasPrefix(raw, "\xff\xfe") || strings.HasPrefix(raw, "\xfe\xff") {
		return "", errUTF16
	}
	if strings.Contains(raw, "\x00") {
		return "", errNUL
	}
	text, n := lineEnds.Replace(raw), 0
	for line := range strings.Lines(text) {
		if n++; len(line) > maxLine {
			return "", fmt.Errorf("has a line that is longer than the limit of %d KiB (line %d); "+
				"check that this is the right file", maxLine>>10, n)
		}
	}
	return text, nil
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// checkLookalikes rejects an unquoted word that contains an invisible character, or a character
// that only looks like a space or a quote. Text copied from a web page or a document often has such
// characters, and they would silently become part of the word.
func checkLookalikes(word string) error {
	for i, r := range word {
		switch {
		case r == '\u00a0', r == utf8.RuneError && word[i] == '\xa0':
			return errors.New(
				"contains a non-breaking space (U+00A0); replace it with a regular space, or quote the value if the character is intended",
			)
		case r > unicode.MaxASCII && unicode.IsSpace(r), unicode.Is(unicode.Cf, r):
			return fmt.Errorf(
				"contains an invisible character (%U); remove it, or quote the value if the character is intended", r,
			)
		case i == 0 && r == utf8.RuneError && strings.IndexByte("\x82\x84\x91\x92\x93\x94", word[0]) >= 0:
			return errors.New(
				"has a value that starts with a typographic quote from a Windows code page; replace it with \" or ', or quote the value if the character is intended",
			)
		case i == 0 && strings.ContainsRune("“”„‘’‚«»", r):
			return fmt.Errorf("contains the typographic quote %c; replace it with a plain quote: \" or '", r)
		}
	}
	return nil
}
