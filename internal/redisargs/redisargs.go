// Package redisargs splits a line into arguments by the syntax that Redis uses for inline commands
// and for redis.conf (sdssplitargs in sds.c). The package is pure.
//
// White space separates arguments. Within double quotes, a backslash starts one of the escapes \n,
// \r, \t, \b, \a and \xHH, or makes the next byte literal. Within single quotes, the only escape is
// \'. A quote may open in the middle of an argument, but the closing quote must end the argument.
//
// [SplitInline] and [SplitConfig] differ only in how they treat NUL bytes, and in the check that
// SplitConfig applies to unquoted arguments.
package redisargs

import (
	"errors"
	"strings"
)

// ErrUnbalancedQuotes reports a quoted argument that is not closed properly.
var ErrUnbalancedQuotes = errors.New("unbalanced quotes: a closing quote is missing, or is not followed by a space")

// SplitInline splits an inline command. A NUL byte is white space outside quotes, and an ordinary
// byte within quotes. The only possible error is [ErrUnbalancedQuotes].
func SplitInline(line string) ([]string, error) {
	s := scanner{line: line}
	return s.split()
}

// SplitConfig splits a line of a configuration. A NUL byte ends the line. If the NUL is within
// quotes or directly follows a closing quote, the error is [ErrUnbalancedQuotes]. A NUL that is
// escaped within double quotes is an ordinary byte.
//
// If checkUnquoted is not nil, it is called for each argument that has no quoted part. Its first
// error stops the scan and is returned unchanged.
func SplitConfig(line string, checkUnquoted func(arg string) error) ([]string, error) {
	s := scanner{line: line, nulEndsLine: true, checkUnquoted: checkUnquoted}
	return s.split()
}

// scanner reads the arguments of one line from left to right.
type scanner struct {
	line          string
	pos           int // The index of the next unread byte.
	nulEndsLine   bool
	checkUnquoted func(arg string) error
}

// split consumes the rest of the line and returns its arguments, with quotes removed and escapes
// decoded. It returns no arguments for a blank line or on error.
func (s *scanner) split() ([]string, error) {
	var args []string
	for {
		for s.atSpace() {
			s.pos++
		}
		if s.atEnd() {
			return args, nil
		}
		arg, err := s.scanArg()
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
}

// atEnd reports whether the line ends at the current position.
func (s *scanner) atEnd() bool {
	return s.pos == len(s.line) || s.nulEndsLine && s.line[s.pos] == 0
}

// atSpace reports whether the next byte separates arguments.
func (s *scanner) atSpace() bool {
	return !s.atEnd() && strings.IndexByte(" \t\n\v\f\r\x00", s.line[s.pos]) >= 0
}

// next consumes one byte, which must exist.
func (s *scanner) next() byte {
	s.pos++
	return s.line[s.pos-1]
}

// scanArg consumes the argument that starts at the current position. The result is a copy, so that
// it does not keep the whole line in memory.
func (s *scanner) scanArg() (string, error) {
	var arg strings.Builder
	for !s.atEnd() && !s.atSpace() {
		c := s.next()
		if c != '"' && c != '\'' {
			arg.WriteByte(c)
			continue
		}
		closed := s.scanQuoted(&arg, c)
		if !closed || s.pos < len(s.line) && !s.atSpace() {
			return "", ErrUnbalancedQuotes
		}
		return arg.String(), nil
	}
	if s.checkUnquoted != nil {
		if err := s.checkUnquoted(arg.String()); err != nil {
			return "", err
		}
	}
	return arg.String(), nil
}

// scanQuoted consumes the text after an opening quote, including the closing quote, and appends the
// unescaped text to arg. It reports whether it found the closing quote.
func (s *scanner) scanQuoted(arg *strings.Builder, quote byte) (closed bool) {
	for !s.atEnd() {
		c := s.next()
		escapes := c == '\\' && s.pos < len(s.line)
		switch {
		case c == quote:
			return true
		case escapes && quote == '"':
			c = s.scanEscape()
		case escapes && s.line[s.pos] == '\'':
			c = s.next()
		}
		arg.WriteByte(c)
	}
	return false
}

// scanEscape consumes what follows a backslash within double quotes, and returns the byte that the
// escape stands for.
func (s *scanner) scanEscape() byte {
	c := s.next()
	switch c {
	case 'n':
		return '\n'
	case 'r':
		return '\r'
	case 't':
		return '\t'
	case 'b':
		return '\b'
	case 'a':
		return '\a'
	case 'x':
		if b, ok := leadingHexByte(s.line[s.pos:]); ok {
			s.pos += 2
			return b
		}
	}
	return c
}

// leadingHexByte decodes the first two bytes of text, if both are hexadecimal digits.
func leadingHexByte(text string) (b byte, ok bool) {
	if len(text) < 2 {
		return 0, false
	}
	high, highOK := hexDigit(text[0])
	low, lowOK := hexDigit(text[1])
	return high<<4 | low, highOK && lowOK
}

// hexDigit returns the value of a hexadecimal digit in upper or lower case. ok is false for any
// other byte.
func hexDigit(c byte) (value byte, ok bool) {
	switch {
	case c >= '0' && c <= '9':
		return c - '0', true
	case c >= 'a' && c <= 'f':
		return c - 'a' + 10, true
	case c >= 'A' && c <= 'F':
		return c - 'A' + 10, true
	}
	return 0, false
}
