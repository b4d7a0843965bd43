package raftfsm

// Glob reports whether s matches a pattern in the syntax of Redis's KEYS: *, ?, [a-z], [^a], and \
// to escape. Matching is case-sensitive and compares bytes, not characters. Glob backtracks only to
// the last *, so its running time is at most proportional to the product of the two lengths.
func Glob(pattern, s string) bool {
	// star is the position in the pattern after the last *, and from is where the match of that *
	// currently ends in s.
	star, from := -1, 0
	p, i := 0, 0
	for i < len(s) {
		if p < len(pattern) && pattern[p] == '*' {
			p++
			star, from = p, i
			continue
		}
		if width, ok := globOne(pattern[p:], s[i]); ok {
			p, i = p+width, i+1
			continue
		}
		if star < 0 {
			return false
		}
		from++
		p, i = star, from
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// globOne matches c against the first element of the pattern, and returns that element's length in
// bytes.
func globOne(pattern string, c byte) (width int, ok bool) {
	if pattern == "" {
		return 0, false
	}
	switch pattern[0] {
	case '?':
		return 1, true
	case '[':
		return globClass(pattern, c)
	case '\\':
		if len(pattern) > 1 {
			return 2, pattern[1] == c
		}
	}
	return 1, pattern[0] == c
}

// globClass matches c against the character class that the pattern begins with, and returns the
// length of the class in bytes.
func globClass(pattern string, c byte) (width int, ok bool) {
	p := 1
	not := p < len(pattern) && pattern[p] == '^'
	if not {
		p++
	}
	match := false
	for p < len(pattern) && pattern[p] != ']' {
		switch rest := pattern[p:]; {
		case rest[0] == '\\' && len(rest) > 1:
			match = match || rest[1] == c
			p += 2
		case len(rest) > 2 && rest[1] == '-':
			match = match || (c >= min(rest[0], rest[2]) && c <= max(rest[0], rest[2]))
			p += 3
		default:
			match = match || rest[0] == c
			p++
		}
	}
	return min(p+1, len(pattern)), match != not
}
