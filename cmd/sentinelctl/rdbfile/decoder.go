package rdbfile

import (
	"bufio"
	"math"
)

// These are the first bytes of the longer lengths, and of a compressed string.
const (
	max14BitLength = 0x7F
	as32BitLength  = 0x80
	as64BitLength  = 0x81
	asLZF          = 0xC3
)

// decoder reads the lengths and skips the strings of an RDB file.
type decoder struct {
	in *bufio.Reader
	// stopped is set after a read error or an unknown encoding. Later results are meaningless.
	stopped bool
}

func (d *decoder) stop() { d.stopped = true }

func (d *decoder) bigEndian(size int) (n uint64) {
	for range size {
		b, err := d.in.ReadByte()
		if err != nil {
			d.stop()
		}
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *decoder) skip(size uint64) {
	if _, err := d.in.Discard(int(min(size, math.MaxInt))); err != nil {
		d.stop()
	}
}

func (d *decoder) length() uint64 { return d.lengthStartingWith(d.bigEndian(1)) }

func (d *decoder) lengthStartingWith(first uint64) uint64 {
	switch {
	case first <= maxShortLength:
		return first
	case first <= max14BitLength:
		return (first&maxShortLength)<<8 | d.bigEndian(1)
	case first == as32BitLength:
		return d.bigEndian(4)
	case first == as64BitLength:
		return d.bigEndian(8)
	}
	d.stop()
	return 0
}

func (d *decoder) skipLengths(count int) {
	for range count {
		d.length()
	}
}

func (d *decoder) skipString() {
	switch first := d.bigEndian(1); first {
	case asInt8, asInt16, asInt32:
		d.skip(1 << (first - asInt8))
	case asLZF:
		compressed := d.length()
		d.skipLengths(1)
		d.skip(compressed)
	default:
		d.skip(d.lengthStartingWith(first))
	}
}

func (d *decoder) skipStringPair() {
	d.skipString()
	d.skipString()
}

// skipTextScore skips a score of a sorted set in the formats before 8.
func (d *decoder) skipTextScore() {
	const firstNonFinite = 253
	if size := d.bigEndian(1); size < firstNonFinite {
		d.skip(size)
	}
}

// each reads the number of elements of a collection, and calls skipElement for each of them.
func (d *decoder) each(skipElement func()) {
	for n := d.length(); n > 0 && !d.stopped; n-- {
		skipElement()
	}
}
