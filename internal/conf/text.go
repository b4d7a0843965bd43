package conf

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	errUTF16 = errors.New("is UTF-16 text; save it as UTF-8")
	errNUL   = errors.New("contains NUL bytes, so it is either UTF-16 or corrupt; save it as UTF-8")
)

// Text is what a file says that people have saved: without the mark that some programs put before UTF-8, and with each line's
// end written as "\n". What is not written in bytes that a line can be read from is refused by name.
func Text(raw string) (string, error) {
	if strings.HasPrefix(raw, "\xff\xfe") || strings.HasPrefix(raw, "\xfe\xff") {
		return "", errUTF16
	}
	if strings.Contains(raw, "\x00") {
		return "", errNUL
	}
	return lineEnds.Replace(strings.TrimPrefix(raw, "\ufeff")), nil
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// checkLookalikes refuses a word without quotes that holds what looks like a space or a quote and is none, as text that was copied from a
// web page or a document has it. It would be a part of the word.
func checkLookalikes(word string) error {
	for i, r := range word {
		switch {
		case r == '\u00a0', r == utf8.RuneError && word[i] == '\xa0':
			return errors.New("contains a non-breaking space (U+00A0); replace it with a regular space, or quote the value if the character is intended")
		case r > unicode.MaxASCII && unicode.IsSpace(r), unicode.Is(unicode.Cf, r):
			return fmt.Errorf("contains an invisible character (%U); remove it, or quote the value if the character is intended", r)
		case i == 0 && r == utf8.RuneError && strings.IndexByte("\x82\x84\x91\x92\x93\x94", word[0]) >= 0:
			return errors.New("has a value that starts with a typographic quote from a Windows code page; replace it with \" or ', or quote the value if the character is intended")
		case i == 0 && strings.ContainsRune("“”„‘’‚«»", r):
			return fmt.Errorf("contains the typographic quote %c; replace it with a plain quote: \" or '", r)
		}
	}
	return nil
}
