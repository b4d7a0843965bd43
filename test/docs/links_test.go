package docs

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	link        = regexp.MustCompile(`\]\(([^)#: ]*)(?:#([^)]*))?\)`)
	pagePath    = regexp.MustCompile(`(docs/[\w./-]+\.md)(?:#([\w-]+))?`)
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

// prose returns a page without its code blocks.
func prose(t *testing.T, page string) string {
	t.Helper()
	return codeBlock.ReplaceAllString(read(t, page), "")
}

// anchorsByPage caches the results of [anchors], because hundreds of links point to the longest pages.
var anchorsByPage = map[string][]string{}

// anchors returns the anchors of a page, as GitHub generates them.
func anchors(t *testing.T, page string) []string {
	t.Helper()
	if all, ok := anchorsByPage[page]; ok {
		return all
	}
	var all []string
	for _, match := range heading.FindAllStringSubmatch(prose(t, page), -1) {
		all = append(all, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-"))
	}
	anchorsByPage[page] = all
	return all
}

func checkLink(t *testing.T, source, target, anchor string) {
	t.Helper()
	if _, err := fs.Stat(repository, target); err != nil {
		t.Errorf("%s links to %s, which does not exist", source, target)
	} else if anchor != "" && !slices.Contains(anchors(t, target), anchor) {
		t.Errorf("%s links to %s#%s, but that page has no such anchor", source, target, anchor)
	}
}

func TestLinksBetweenPagesResolve(t *testing.T) {
	for _, page := range files(t, ".md") {
		for _, match := range link.FindAllStringSubmatch(prose(t, page), -1) {
			target := page
			if match[1] != "" {
				target = path.Join(path.Dir(page), match[1])
			}
			checkLink(t, page, target, match[2])
		}
	}
}

// TestPagesReferencedFromOtherFilesExist covers the links that programs, alert rules and webhook templates print.
func TestPagesReferencedFromOtherFilesExist(t *testing.T) {
	for _, name := range files(t, ".md", ".go", ".proto", ".yml", ".yaml", ".json", ".txt", ".tsx", ".service",
		".sh", ".8", ".tmpl") {
		for _, match := range pagePath.FindAllStringSubmatch(read(t, name), -1) {
			checkLink(t, name, match[1], match[2])
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	index := read(t, "docs/README.md")
	for _, page := range files(t, ".md") {
		if name, ok := strings.CutPrefix(page, "docs/"); ok && name != "README.md" &&
			!strings.Contains(index, "]("+name+")") {
			t.Errorf("docs/README.md does not link to %s", name)
		}
	}
}
