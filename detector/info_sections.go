package detector

import (
	"bytes"
	"iter"
)

// sections yields the first line and the whole text of each section of an INFO reply.
func sections(text []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(heading, section []byte) bool) {
		for rest := text; len(rest) > 0; {
			end := sectionLength(rest)
			heading, _, _ := bytes.Cut(rest[:end], []byte("\n"))
			if !yield(bytes.TrimRight(heading, "\r"), rest[:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// sectionLength returns the offset of the next heading after the start of text, or the length of
// text. It searches for "#" alone, which is rare and therefore much faster to find than a newline.
func sectionLength(text []byte) int {
	for at := 1; at < len(text); at++ {
		next := bytes.IndexByte(text[at:], '#')
		if next < 0 {
			break
		}
		if at += next; text[at-1] == '\n' {
			return at
		}
	}
	return len(text)
}

// statsFields are the only lines of Stats that are needed. It is the longest section.
var statsFields = [][]byte{
	[]byte("\nrejected_connections:"), []byte("\nexpired_keys:"), []byte("\nunexpected_error_replies:"),
	[]byte("\npubsub_channels:"), []byte("\nexpired_fields:"), []byte("\nexpired_subkeys:"),
	[]byte("\nevicted_keys:"), []byte("\ntotal_commands_processed:"),
}

// parsedLines yields the lines of an INFO reply, apart from those of Commandstats, which are only counted, and
// most of Stats.
func parsedLines(text []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for heading, section := range sections(text) {
			switch string(heading) {
			case "# Commandstats":
			case "# Stats":
				for _, field := range statsFields {
					line, _, _ := bytes.Cut(section[bytes.Index(section, field)+1:], []byte("\n"))
					if !yield(line) {
						return
					}
				}
			default:
				for line := range bytes.Lines(section) {
					if !yield(line) {
						return
					}
				}
			}
		}
	}
}
