package resp

import (
	"bytes"
	"math"
)

// Limits for one command. Redis allows larger commands, but no Sentinel command needs that.
const (
	// maxLine limits an inline command, and the line that holds a count or length, as in Redis.
	maxLine = 64 << 10
	// maxCommandBytes limits a command's memory: its arguments, plus argOverhead for each.
	maxCommandBytes = 1 << 20
	argOverhead     = 16
	// maxBulk is the largest bulk length that Redis considers valid.
	maxBulk = 512 << 20
	// These limits apply before a client has authenticated, as in Redis.
	maxUnauthenticatedArgs = 10
	maxUnauthenticatedBulk = 16 << 10
)

// protocolError reports a malformed frame, with the same text as Redis.
type protocolError string

func (e protocolError) Error() string { return "Protocol error: " + string(e) }

// parser incrementally parses commands, which are either arrays of bulk strings or inline. It
// remembers its progress within an incomplete array, so that it never parses an argument twice.
type parser struct {
	// unauthenticated enables the stricter limits for a client that must still authenticate.
	unauthenticated bool
	// need is the minimum length of the current command. Parsing resumes once that many bytes have
	// arrived.
	need int
	// count is the number of elements in the current array, or 0 if there is none. read is how many
	// of them have been parsed, pos is the input consumed so far, and size is their memory use.
	count, read, pos, size int
	// args holds the arguments of the last command. They are reused, so that a repeated command
	// causes no allocation.
	args []string
}

// next parses the command at the start of b. used is its length in bytes, or 0 if it is incomplete;
// in that case, the next call's b must start with the same bytes. An empty command has no args. The
// args are valid until the next call. After an error, the stream cannot be parsed any further.
func (p *parser) next(b []byte) (args []string, used int, err error) {
	if len(b) == 0 || len(b) < p.need {
		return nil, 0, nil
	}
	p.need = 0
	if b[0] == '*' {
		return p.parseArray(b)
	}
	text, used, err := cutLine(b)
	if err != nil || used == 0 {
		return nil, 0, err
	}
	args, err = splitInline(string(text))
	return args, used, err
}

// parseArray parses a command that is an array of bulk strings, with the same results as next. It
// resumes an incomplete array from the previous call. A count of 0 or less is an empty command.
func (p *parser) parseArray(b []byte) (args []string, used int, err error) {
	if p.count == 0 {
		digits, width, err := cutCount(b, "too big mbulk count string")
		if err != nil || width == 0 {
			return nil, 0, err
		}
		n, ok := parseInt(digits)
		switch {
		case !ok || n > math.MaxInt32:
			return nil, 0, protocolError("invalid multibulk length")
		case p.unauthenticated && n > maxUnauthenticatedArgs:
			return nil, 0, protocolError("unauthenticated multibulk length")
		case n <= 0:
			return nil, width, nil
		}
		p.count, p.read, p.pos, p.size = n, 0, width, 0
	}
	for ; p.read < p.count; p.read++ {
		digits, width, err := cutCount(b[p.pos:], "too big bulk count string")
		if err != nil || width == 0 {
			return nil, 0, err
		}
		if b[p.pos] != '$' {
			return nil, 0, protocolError("expected '$', got '" + string(b[p.pos:p.pos+1]) + "'")
		}
		n, ok := parseInt(digits)
		switch {
		case !ok || n < 0 || n > maxBulk:
			return nil, 0, protocolError("invalid bulk length")
		case p.unauthenticated && n > maxUnauthenticatedBulk:
			return nil, 0, protocolError("unauthenticated bulk length")
		case p.size+n+argOverhead > maxCommandBytes:
			return nil, 0, protocolError("too big request")
		}
		from := p.pos + width
		end := from + n
		if len(b) < end+2 {
			p.need = end + 2
			return nil, 0, nil
		}
		p.setArg(p.read, b[from:end])
		p.size += n + argOverhead
		p.pos = end + 2 // Like Redis, skip the CRLF without checking it.
	}
	args, p.count = p.args[:p.count], 0
	return args, p.pos, nil
}

// setArg sets argument i, which must be at most len(p.args). It copies b only if b differs from the
// cached argument i of an earlier command.
func (p *parser) setArg(i int, b []byte) {
	switch {
	case i == len(p.args):
		p.args = append(p.args, string(b))
	case p.args[i] != string(b):
		p.args[i] = string(b)
	}
}

// releaseLargeArgs frees the cached arguments if they are large, unless a command is being parsed.
func (p *parser) releaseLargeArgs() {
	if p.count > 0 {
		return
	}
	size := 0
	for _, w := range p.args {
		size += 16 + len(w)
	}
	if size > 512 {
		p.args = nil
	}
}

// cutLine returns the first line of b without its LF or CRLF. width includes the line ending, and
// is 0 if the line is incomplete. A line longer than maxLine is an error.
func cutLine(b []byte) (text []byte, width int, err error) {
	i := bytes.IndexByte(b[:min(len(b), maxLine+2)], '\n')
	if i < 0 && len(b) <= maxLine+1 {
		return nil, 0, nil
	}
	text = b[:max(i, 0)]
	if n := len(text); n > 0 && text[n-1] == '\r' {
		text = text[:n-1]
	}
	if i < 0 || len(text) > maxLine {
		return nil, 0, protocolError("too big inline request")
	}
	return text, i + 1, nil
}

// cutCount returns the bytes between the type marker at the start of b and the next CR, without
// validating them. width includes the CR and the byte after it, and is 0 if these have not arrived
// yet. If there is no CR within maxLine bytes, the error is tooLong.
func cutCount(b []byte, tooLong protocolError) (digits []byte, width int, err error) {
	i := bytes.IndexByte(b[:min(len(b), maxLine+1)], '\r')
	switch {
	case i < 0 && len(b) > maxLine:
		return nil, 0, tooLong
	case i < 0 || len(b) < i+2:
		return nil, 0, nil
	}
	return b[min(1, i):i], i + 2, nil
}

// parseInt parses a decimal number as Redis does (util.c, string2ll), allowing no plus sign, spaces
// or leading zeros. It rejects more than 18 digits, which exceeds every limit of this protocol.
func parseInt(b []byte) (int, bool) {
	negative := len(b) > 0 && b[0] == '-'
	if negative {
		b = b[1:]
	}
	badLength := len(b) == 0 || len(b) > 18
	leadingZero := !badLength && b[0] == '0' && (len(b) > 1 || negative)
	if badLength || leadingZero {
		return 0, false
	}
	n := 0
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int(c-'0')
	}
	return choose(negative, -n, n), true
}
