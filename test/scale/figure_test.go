package scale

import "testing"

func TestEveryFigureHasOneLine(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range figures {
		if f.id == "" || f.what == "" || seen[f.id] {
			t.Errorf("got %+v; want an id of its own, and a text", f)
		}
		seen[f.id] = true
	}
}
