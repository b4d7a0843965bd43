package redisconn

import (
	"bytes"
	"slices"
	"strconv"
)

// This file finds the keys of the commands in a replication stream. Asking the server would need another ACL
// permission, and a round trip while writes are stopped. A test compares the table with the server's instead.

// key is a key in a database.
type key struct {
	db   int
	name string
}

// keyFinder selects the keys among the arguments of a command. It must accept any number of arguments.
type keyFinder func(args [][]byte) [][]byte

// keyFinders has the write commands whose only key is not their first argument. Keys that a command only reads
// count too, because its result depends on them.
var keyFinders = map[string]keyFinder{
	"FLUSHALL": noKeys, "FLUSHDB": noKeys, "SWAPDB": noKeys, "FUNCTION": noKeys, "SCRIPT": noKeys,
	"CLUSTER": noKeys, "TRIMSLOTS": noKeys,

	"DEL": allFrom(0), "UNLINK": allFrom(0), "PFMERGE": allFrom(0), "BITOP": allFrom(1),
	"SDIFFSTORE": allFrom(0), "SINTERSTORE": allFrom(0), "SUNIONSTORE": allFrom(0),

	"RENAME": firstTwo, "RENAMENX": firstTwo, "COPY": firstTwo, "SMOVE": firstTwo, "LMOVE": firstTwo,
	"RPOPLPUSH": firstTwo, "ZRANGESTORE": firstTwo, "GEOSEARCHSTORE": firstTwo,

	"XGROUP": secondArg, "PFDEBUG": secondArg,

	"MSET": everyNth(2), "MSETNX": everyNth(2), "JSON.MSET": everyNth(3), "TS.MADD": everyNth(3),
	"MSETEX": counted(0, 2), "EVAL": counted(1, 1), "EVALSHA": counted(1, 1), "FCALL": counted(1, 1),

	"ZDIFFSTORE": withSources, "ZINTERSTORE": withSources, "ZUNIONSTORE": withSources,
	"CMS.MERGE": withSources, "TDIGEST.MERGE": withSources,

	"SORT": withStore(1), "GEORADIUS": withStore(5), "GEORADIUSBYMEMBER": withStore(4),
}

func noKeys([][]byte) [][]byte { return nil }

func firstArg(args [][]byte) [][]byte { return args[:min(len(args), 1)] }

func secondArg(args [][]byte) [][]byte { return firstArg(allFrom(1)(args)) }

func firstTwo(args [][]byte) [][]byte { return args[:min(len(args), 2)] }

func allFrom(position int) keyFinder {
	return func(args [][]byte) [][]byte { return args[min(len(args), position):] }
}

// everyNth selects the first argument of each group of the given size.
func everyNth(size int) keyFinder {
	return func(args [][]byte) (keys [][]byte) {
		for group := range slices.Chunk(args, size) {
			keys = append(keys, group[0])
		}
		return keys
	}
}

// counted is for commands that have the number of keys at a position, and then a group of arguments for each key.
func counted(position, size int) keyFinder {
	return func(args [][]byte) [][]byte {
		if len(args) <= position {
			return nil
		}
		n, _ := strconv.Atoi(string(args[position])) // The server has accepted the number.
		keys := everyNth(size)(args[position+1:])
		return keys[:max(0, min(n, len(keys)))]
	}
}

// withSources is for commands that have a destination, the number of sources, and the sources.
func withSources(args [][]byte) [][]byte { return slices.Concat(firstArg(args), counted(1, 1)(args)) }

// withStore is for commands that have a source, and a destination among the options that begin at a position.
func withStore(position int) keyFinder {
	return func(args [][]byte) [][]byte {
		options := allFrom(position)(args)
		return slices.Concat(firstArg(args), optionValues(options, "STORE"), optionValues(options, "STOREDIST"))
	}
}

// optionValues returns the argument after each occurrence of an option's name.
func optionValues(options [][]byte, name string) (values [][]byte) {
	for i := 0; i+1 < len(options); i++ {
		if bytes.EqualFold(options[i], []byte(name)) {
			i++
			values = append(values, options[i])
		}
	}
	return values
}

// keyNames returns the keys among the arguments of the current command.
func (s *stream) keyNames() [][]byte {
	if find, listed := keyFinders[s.name]; listed {
		return find(s.args)
	}
	return firstArg(s.args)
}

// keys returns the keys of the current command. An unknown database is assumed to be the marked one.
func (s *stream) keys(marked int) (keys []key) {
	db := s.db
	if db == unknownDB {
		db = marked
	}
	for _, name := range s.keyNames() {
		keys = append(keys, key{db, string(name)})
	}
	switch {
	case s.name == "MOVE" && len(s.args) == 2:
		to, _ := strconv.Atoi(string(s.args[1]))
		keys = append(keys, key{to, keys[0].name})
	case s.name == "COPY" && len(s.args) > 2:
		for _, to := range optionValues(s.args[2:], "DB") {
			keys[1].db, _ = strconv.Atoi(string(to))
		}
	}
	return keys
}

// isDeletion reports whether the current command has deleted its keys. A conditional deletion is replicated only
// if its condition was met.
func (s *stream) isDeletion() bool {
	switch s.name {
	case "DEL", "UNLINK", "DELEX", "DELIFEQ", "GETDEL":
		return true
	}
	return false
}

// deletionOf returns the part of the current deletion that concerns one of its keys.
func (s *stream) deletionOf(k key) []byte {
	if s.name == "DEL" || s.name == "UNLINK" {
		return appendCommand(nil, s.name, []string{k.name})
	}
	return s.raw
}
