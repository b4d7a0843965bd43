package rdbfile

import (
	"encoding/binary"
	"io"
	"os"
	"regexp"
	"strconv"
	"time"
)

const (
	magicSize = 9
	// opAux precedes a header field, which consists of a name and a value.
	opAux = 0xFA
	// The first byte of a string is its length if it is at most maxShortLength. The other values
	// mean that the string is stored as an integer.
	maxShortLength = 0x3F
	asInt8         = 0xC0
	asInt16        = 0xC1
	asInt32        = 0xC2
)

// magic matches the start of an RDB file, and captures the format.
var magic = regexp.MustCompile(`^(?:REDIS(\d{4})|VALKEY(\d{3}))`)

// ReadHeader returns the fields of a [Summary] that come from the header of the file at path. It does not verify the
// file.
func ReadHeader(path string) (Summary, error) {
	file, err := os.Open(path)
	if err != nil {
		return Summary{}, err
	}
	defer func() { _ = file.Close() }()
	return readHeader(file)
}

func readHeader(file io.Reader) (Summary, error) {
	header, err := io.ReadAll(io.LimitReader(file, headerLimit))
	if err != nil {
		return Summary{}, err
	}
	s, ok := parseHeader(header)
	if !ok {
		return Summary{}, identifyOtherFile(header)
	}
	return s, nil
}

// parseHeader returns the format and the header fields at the start of a file. ok is false if it is
// not an RDB file. It stops at the first field that it cannot decode.
func parseHeader(b []byte) (s Summary, ok bool) {
	found := magic.FindSubmatch(b)
	if found == nil {
		return s, false
	}
	s.Format, _ = strconv.Atoi(string(found[1]) + string(found[2])) // the pattern allows only digits
	for b = b[magicSize:]; len(b) > 0 && b[0] == opAux; {
		var name, value string
		name, b = cutString(b[1:])
		value, b = cutString(b)
		number, err := strconv.ParseInt(value, 10, 64)
		switch {
		case name == "redis-ver":
			s.Writer.Redis = value
		case name == "valkey-ver":
			s.Writer.Redis, s.Writer.Valkey = valkeyRedisVersion, value
		case name == "aof-base", name == "aof-preamble":
			s.IsAOFBase = number == 1
		case name == "ctime" && err == nil:
			s.CreatedAt = time.Unix(number, 0).UTC()
		case name == "used-mem" && err == nil:
			s.UsedMemory = number
		case name == "repl-id":
			s.ReplID = value
		case name == "repl-offset" && err == nil:
			s.ReplOffset = number
		}
	}
	return s, true
}

// valkeyRedisVersion is the redis_version that every Valkey reports.
const valkeyRedisVersion = "7.2.4"

// cutString decodes the short string or the integer at the start of b, and returns the remaining
// bytes. For any other encoding, both results are empty.
func cutString(b []byte) (value string, rest []byte) {
	switch {
	case len(b) > 0 && b[0] <= maxShortLength && len(b) > int(b[0]):
		return string(b[1 : 1+b[0]]), b[1+b[0]:]
	case len(b) > 1 && b[0] == asInt8:
		return strconv.Itoa(int(int8(b[1]))), b[2:]
	case len(b) > 2 && b[0] == asInt16:
		return strconv.Itoa(int(int16(binary.LittleEndian.Uint16(b[1:])))), b[3:]
	case len(b) > 4 && b[0] == asInt32:
		return strconv.Itoa(int(int32(binary.LittleEndian.Uint32(b[1:])))), b[5:]
	}
	return "", nil
}
