package rdbfile

import (
	"bufio"
	"io"
	"slices"
)

// Needs lists the features without which a server exits when it loads a file.
type Needs struct {
	// ModuleTypes are the names of the module data types in the file.
	ModuleTypes []string
	// Databases is the highest database number in the file, plus one.
	Databases uint64
}

// Scan skips through the records of an RDB file. It stops at the first record that it does not know, so
// the file may need more than the result unless complete is set.
func Scan(file io.Reader) (needs Needs, complete bool) {
	s := scanner{in: bufio.NewReaderSize(file, bufferSize)}
	start, _ := s.in.Peek(magicSize) // A short file has no valid header.
	header, ok := parseHeader(start)
	if !ok {
		return Needs{}, false
	}
	s.isValkey = header.Format >= firstValkeyFormat
	for s.skip(magicSize); !s.stopped; {
		kind := s.bigEndian(1)
		if kind == opEOF {
			return s.needs, true
		}
		s.skipRecord(kind)
	}
	return s.needs, false
}

// firstValkeyFormat is the format of Valkey 9. Its value types after typeStream3 differ from those of Redis.
const firstValkeyFormat = 80

// These are the first bytes of the records that are not keys, besides opAux and opEOF.
const (
	opSlotInfo     = 0xF4
	opFunction     = 0xF5
	opModuleAux    = 0xF7
	opIdle         = 0xF8
	opFrequency    = 0xF9
	opResizeDB     = 0xFB
	opExpireMillis = 0xFC
	opExpire       = 0xFD
	opSelectDB     = 0xFE
)

// These are the first bytes of keys.
const (
	typeString          = 0
	typeList            = 1
	typeSet             = 2
	typeZSet            = 3
	typeHash            = 4
	typeZSet2           = 5
	typeModule          = 7
	typeHashZipmap      = 9
	typeListZiplist     = 10
	typeIntset          = 11
	typeZSetZiplist     = 12
	typeHashZiplist     = 13
	typeQuicklist       = 14
	typeStream          = 15
	typeHashListpack    = 16
	typeZSetListpack    = 17
	typeQuicklist2      = 18
	typeStream2         = 19
	typeSetListpack     = 20
	typeStream3         = 21
	typeValkeyHashTTL   = 22
	typeHashTTL         = 24
	typeHashListpackTTL = 25
	typeStream5         = 27
)

// These are the sizes of fixed-length fields.
const (
	secondsSize  = 4
	millisSize   = 8
	floatSize    = 4
	doubleSize   = 8
	streamIDSize = 16
)

type scanner struct {
	decoder
	isValkey bool
	needs    Needs
}

func (s *scanner) skipRecord(kind uint64) {
	switch kind {
	case opSelectDB:
		if number := s.length(); !s.stopped {
			s.needs.Databases = max(s.needs.Databases, number+1)
		}
	case opModuleAux:
		s.skipModuleValue()
	case opAux:
		s.skipStringPair()
	case opFunction:
		s.skipString()
	case opIdle:
		s.skipLengths(1)
	case opResizeDB:
		s.skipLengths(2)
	case opSlotInfo:
		s.skipLengths(3)
	case opFrequency:
		s.skip(1)
	case opExpire:
		s.skip(secondsSize)
	case opExpireMillis:
		s.skip(millisSize)
	default:
		s.skipString() // the key
		s.skipValue(kind)
	}
}

func (s *scanner) skipValue(kind uint64) {
	if kind > typeStream3 && s.isValkey != (kind == typeValkeyHashTTL) {
		s.stop()
		return
	}
	switch kind {
	case typeString, typeHashZipmap, typeListZiplist, typeIntset, typeZSetZiplist, typeHashZiplist,
		typeHashListpack, typeZSetListpack, typeSetListpack:
		s.skipString()
	case typeList, typeSet, typeQuicklist:
		s.each(s.skipString)
	case typeQuicklist2:
		s.each(func() { s.skipLengths(1); s.skipString() })
	case typeZSet:
		s.each(func() { s.skipString(); s.skipTextScore() })
	case typeZSet2:
		s.each(func() { s.skipString(); s.skip(doubleSize) })
	case typeHash:
		s.each(s.skipStringPair)
	case typeValkeyHashTTL:
		s.each(func() { s.skipStringPair(); s.skip(millisSize) })
	case typeHashTTL:
		s.skip(millisSize)
		s.each(func() { s.skipLengths(1); s.skipStringPair() })
	case typeHashListpackTTL:
		s.skip(millisSize)
		s.skipString()
	case typeStream, typeStream2, typeStream3, typeStream5:
		s.skipStream(kind)
	case typeModule:
		s.skipModuleValue()
	default:
		s.stop()
	}
}

func (s *scanner) skipStream(kind uint64) {
	s.each(s.skipStringPair)
	s.skipLengths(3) // the length and the last ID
	if kind >= typeStream2 {
		s.skipLengths(5) // the first ID, the last deleted ID and the number of added entries
	}
	s.each(func() { s.skipConsumerGroup(kind) })
	if kind >= typeStream5 {
		s.skipLengths(2) // the limits for idempotent producers
		s.each(s.stop)   // the producers
		s.skipLengths(2) // their counters
	}
}

func (s *scanner) skipConsumerGroup(kind uint64) {
	s.skipString()
	s.skipLengths(2) // the last delivered ID
	if kind >= typeStream2 {
		s.skipLengths(1) // the number of entries read
	}
	s.each(func() { s.skip(streamIDSize + millisSize); s.skipLengths(1) }) // pending entries
	s.each(func() { s.skipConsumer(kind) })
	if kind >= typeStream5 {
		s.each(s.stop) // entries that XNACK has released
	}
}

func (s *scanner) skipConsumer(kind uint64) {
	s.skipString()
	s.skip(millisSize)
	if kind >= typeStream3 {
		s.skip(millisSize)
	}
	s.each(func() { s.skip(streamIDSize) })
}

// skipModuleValue records the type of a module's value, and skips its tagged fields.
func (s *scanner) skipModuleValue() {
	const (
		tagEnd = iota
		tagSigned
		tagUnsigned
		tagFloat
		tagDouble
		tagString
	)
	if name := moduleTypeName(s.length()); !s.stopped && !slices.Contains(s.needs.ModuleTypes, name) {
		s.needs.ModuleTypes = append(s.needs.ModuleTypes, name)
	}
	for !s.stopped {
		switch s.length() {
		case tagEnd:
			return
		case tagSigned, tagUnsigned:
			s.skipLengths(1)
		case tagFloat:
			s.skip(floatSize)
		case tagDouble:
			s.skip(doubleSize)
		case tagString:
			s.skipString()
		default:
			s.stop()
		}
	}
}

// moduleTypeName decodes the ID of a module data type, which starts with nine characters of six bits each.
func moduleTypeName(id uint64) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	var name [9]byte
	for i := range name {
		name[i], id = alphabet[id>>(64-6)], id<<6
	}
	return string(name[:])
}
