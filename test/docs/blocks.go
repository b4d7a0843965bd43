package docs

import (
	"os"
	"strings"
	"testing"
)

// CodeBlocks returns the fenced code blocks between a heading of a page and the next heading, so
// that a test can run a procedure as written. It fails the test unless there are exactly n blocks.
func CodeBlocks(t testing.TB, page, heading string, n int) []string {
	t.Helper()
	content, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(content), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	var blocks []string
	for i, part := range strings.Split(section, "```") {
		if i%2 == 1 {
			_, code, _ := strings.Cut(part, "\n") // The first line may name a language.
			blocks = append(blocks, code)
		}
	}
	if len(blocks) != n {
		t.Fatalf("%s has %d code blocks under %q; want %d", page, len(blocks), heading, n)
	}
	return blocks
}
