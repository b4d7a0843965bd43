package agreement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// parse reads digests of the form NODE=SUM, each followed by any of ",observer", ",diverged", ",old"
// for another version, and ",from:NODE".
func parse(text string) (digests []Digest) {
	for field := range strings.FieldsSeq(text) {
		parts := strings.Split(field, ",")
		d := Digest{Voter: !slices.Contains(parts, "observer"), Diverged: slices.Contains(parts, "diverged")}
		d.Node, d.Sum, _ = strings.Cut(parts[0], "=")
		d.Version = fmt.Sprint(slices.Contains(parts, "old"))
		for _, part := range parts {
			if source, ok := strings.CutPrefix(part, "from:"); ok {
				d.Sources = append(d.Sources, source)
			}
		}
		digests = append(digests, d)
	}
	return digests
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name    string
		voters  int
		digests string
		// want has the verified, the diverged and the disputed nodes.
		want string
	}{
		{"all agree", 3, "a=1 b=1 c=1", "[a b c] [] []"},
		{"one differs", 3, "a=2 b=1 c=1", "[b c] [a] []"},
		{"two of five differ", 5, "a=2 b=3 c=1 d=1 e=1", "[c d e] [a b] []"},
		{"a majority suffices", 3, "a=1 b=1", "[a b] [] []"},
		{"a minority proves nothing", 5, "a=1 b=1", "[] [] []"},
		{"all differ", 3, "a=1 b=2 c=3", "[] [] [[a] [b] [c]]"},
		{"two differ while the third is down", 3, "a=1 b=2", "[] [] [[a] [b]]"},
		{"half is no majority", 4, "a=1 b=1 c=2 d=2", "[] [] [[a b] [c d]]"},

		{"an observer differs", 3, "a=1 b=1 o=2,observer", "[a b] [o] []"},
		{"observers do not outvote a voter", 3, "a=1 b=2 o=1,observer p=1,observer", "[] [] [[a o p] [b]]"},
		{"a single voter decides", 1, "a=1 o=2,observer", "[a] [o] []"},

		{"another version is not compared", 3, "a=1 b=1 c=2,old", "[a b] [] []"},
		{"versions do not add up", 3, "a=1 b=1,old", "[] [] []"},
		{"no version has a majority", 4, "a=1 b=1 c=2,old d=2,old", "[] [] []"},

		{"a copy does not outvote", 3, "a=2 b=2,from:a c=1", "[] [] [[a b] [c]]"},
		{"copies of one source are one voice", 3, "a=2,from:x b=2,from:x c=1", "[] [] [[a b] [c]]"},
		{"a chain is one voice", 5, "a=2 b=2,from:c c=2,from:a d=2 e=1", "[] [] [[a b c d] [e]]"},
		{"a node joins two voices", 5, "a=2 b=2 c=2 d=2,from:a,from:b e=1", "[] [] [[a b c d] [e]]"},
		{"enough voices remain", 5, "a=1 b=1,from:a c=1 d=1 e=2", "[a b c d] [e] []"},
		{"a copy does not verify its source", 3, "a=1 b=1,from:a", "[] [] []"},
		{"all voters have one copy", 3, "a=1 b=1,from:a c=1,from:a", "[a b c] [] []"},
		{"the source has diverged since", 3, "a=2 b=1,from:a c=1", "[b c] [a] []"},

		{"a diverged node starts no dispute", 3, "a=1 b=2,diverged", "[] [] []"},
		{"a diverged node decides no dispute", 3, "a=1 b=2,diverged c=2", "[] [] [[a] [c]]"},
		{"a diverged node stays diverged", 3, "a=1 b=2,diverged c=1", "[a c] [b] []"},
		{"a diverged node agrees again", 3, "a=1 b=1,diverged", "[a b] [] []"},
	} {
		t.Run(c.name, func(t *testing.T) {
			digests := parse(c.digests)
			for range 2 {
				v := Judge(digests, c.voters)
				if got := fmt.Sprint(v.Verified, v.Diverged, v.Disputed); got != c.want {
					t.Errorf("got %s; want %s", got, c.want)
				}
				slices.Reverse(digests)
			}
		})
	}
}
