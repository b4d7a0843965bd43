package resp

import "strconv"

// reply is the result of a command. Its append method encodes it in the given RESP version, 2 or 3.
type reply interface {
	append(b []byte, proto int) []byte
}

type (
	simple string
	// errorReply is an error. Its first word is the error code.
	errorReply string
	bulk       string
	// verbatim is human-readable text, such as the output of CLIENT LIST. RESP3 has a type for it.
	verbatim string
	integer  int64
	// double is a floating-point number. In RESP2, it is a bulk string.
	double float64
	null   struct{}
	// nullArray is a null that RESP2 encodes as an array.
	nullArray struct{}
	array     []reply
	// set is an unordered collection of distinct elements.
	set []reply
	// fields is a map of strings, stored as alternating names and values.
	fields []string
	// mapping is a map of replies, stored as alternating keys and values.
	mapping []reply
	// push is an out-of-band message. In RESP2, it is an array.
	push []reply
)

func (r simple) append(b []byte, _ int) []byte { return appendLine(b, '+', string(r)) }

func (r errorReply) append(b []byte, _ int) []byte { return appendLine(b, '-', string(r)) }

func (r integer) append(b []byte, _ int) []byte { return appendHeader(b, ':', int(r)) }

// append encodes the number without an exponent, as a bulk string in RESP2 and as a double in
// RESP3.
func (r double) append(b []byte, proto int) []byte {
	number := strconv.FormatFloat(float64(r), 'f', -1, 64)
	if proto < 3 {
		return appendBulk(b, number)
	}
	b = append(append(b, ','), number...)
	return append(b, "\r\n"...)
}

func (r bulk) append(b []byte, _ int) []byte { return appendBulk(b, string(r)) }

// append encodes the text as a bulk string in RESP2, and as a verbatim string of format txt in
// RESP3.
func (r verbatim) append(b []byte, proto int) []byte {
	if proto < 3 {
		return appendBulk(b, string(r))
	}
	b = appendHeader(b, '=', len(r)+len("txt:"))
	b = append(b, "txt:"...)
	b = append(b, r...)
	return append(b, "\r\n"...)
}

// append encodes a bulk string of length -1 in RESP2, and the only null type in RESP3.
func (null) append(b []byte, proto int) []byte {
	if proto < 3 {
		return append(b, "$-1\r\n"...)
	}
	return append(b, "_\r\n"...)
}

// append encodes an array of length -1 in RESP2, and the only null type in RESP3.
func (nullArray) append(b []byte, proto int) []byte {
	if proto < 3 {
		return append(b, "*-1\r\n"...)
	}
	return append(b, "_\r\n"...)
}

func (r array) append(b []byte, proto int) []byte {
	return appendAll(appendHeader(b, '*', len(r)), r, proto)
}

func (r set) append(b []byte, proto int) []byte {
	return appendAll(appendHeader(b, choose(proto < 3, byte('*'), '~'), len(r)), r, proto)
}

func (r push) append(b []byte, proto int) []byte {
	return appendAll(appendHeader(b, choose(proto < 3, byte('*'), '>'), len(r)), r, proto)
}

func (r mapping) append(b []byte, proto int) []byte {
	return appendAll(appendMapHeader(b, len(r), proto), r, proto)
}

// append encodes the names and values as bulk strings, in a map in RESP3 and in a flat array in
// RESP2.
func (r fields) append(b []byte, proto int) []byte {
	b = appendMapHeader(b, len(r), proto)
	for _, e := range r {
		b = appendBulk(b, e)
	}
	return b
}

// add appends a field.
func (r *fields) add(name, value string) { *r = append(*r, name, value) }

// addInt appends a numeric field. Like all values of fields, it is encoded as a bulk string.
func (r *fields) addInt(name string, value int64) { r.add(name, strconv.FormatInt(value, 10)) }

// appendAll appends the encoded replies to b, without the header of the aggregate that contains
// them.
func appendAll(b []byte, replies []reply, proto int) []byte {
	for _, e := range replies {
		b = e.append(b, proto)
	}
	return b
}

// appendMapHeader appends the header of a map, which is a flat array in RESP2. n counts keys and
// values, not pairs.
func appendMapHeader(b []byte, n, proto int) []byte {
	if proto < 3 {
		return appendHeader(b, '*', n)
	}
	return appendHeader(b, '%', n/2)
}

func appendHeader(b []byte, sign byte, n int) []byte {
	b = strconv.AppendInt(append(b, sign), int64(n), 10)
	return append(b, "\r\n"...)
}

func appendBulk(b []byte, s string) []byte {
	b = append(appendHeader(b, '$', len(s)), s...)
	return append(b, "\r\n"...)
}

// appendLine appends a single-line reply. It replaces CR and LF with spaces, because they would
// break the framing.
func appendLine(b []byte, sign byte, s string) []byte {
	b = append(b, sign)
	for i := range len(s) {
		b = append(b, choose(s[i] == '\r' || s[i] == '\n', ' ', s[i]))
	}
	return append(b, "\r\n"...)
}

// choose returns a if yes is true, and otherwise b. Unlike a conditional operator, it always
// evaluates both arguments.
func choose[T any](yes bool, a, b T) T {
	if yes {
		return a
	}
	return b
}
