package leaks

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// listCommands returns the arity of every command and subcommand that COMMAND reports, by a name such as
// "sentinel|masters". The arity is the number of words, or its negative if more words may follow.
func (r *run) listCommands() map[string]int {
	arities := map[string]int{}
	table, err := r.lab.Login(r.sentinelAddr, r.Admin.User, r.Admin.Password).Do(r.t.Context(), "COMMAND").Slice()
	r.must(err)
	const subcommands = 9 // the position in an entry
	for len(table) > 0 {
		entry := table[0].([]any)
		arities[entry[0].(string)] = int(entry[1].(int64))
		table = append(table[1:], entry[subcommands].([]any)...)
	}
	if arities["sentinel|masters"] == 0 {
		r.t.Fatalf("COMMAND reports no subcommands: %v", arities)
	}
	return arities
}

// callCommands sends every command except SHUTDOWN, with each of the usual lists of arguments that fits its arity.
func (r *run) callCommands(caller Login, arities map[string]int) {
	address := loopback + " " + strconv.Itoa(r.redis.Port())
	for _, name := range slices.Sorted(maps.Keys(arities)) {
		lists := []string{
			"", "*", "3", "default", "marked", "everything", "get *", Master, Master + " quorum 1",
			Master + " " + address + " 1", address + " 0 *",
		}
		switch name {
		case "shutdown":
			continue
		case "auth":
			lists = []string{"wrong"} // A node delays its replies after many failed logins.
		}
		source := "command " + name + " " + caller.String()
		sent := false
		for _, args := range lists {
			words := append(strings.Split(name, "|"), strings.Fields(args)...)
			if arity := arities[name]; len(words) == arity || arity < 0 && len(words) >= -arity {
				r.record(source, r.send(caller, words...))
				r.restoreMaster()
				sent = true
			}
		}
		if !sent {
			r.t.Errorf("no list of arguments fits %s; add one in test/leaks", name)
		}
	}
}

// send sends one command on a new connection, and returns everything that the node replies.
func (r *run) send(caller Login, words ...string) []byte {
	conn, err := new(net.Dialer).DialContext(r.t.Context(), "tcp", r.sentinelAddr)
	r.must(err)
	defer func() { _ = conn.Close() }()
	r.must(conn.SetDeadline(time.Now().Add(callLimit)))
	var request []byte
	if caller.Password != "" {
		request = appendCommand(request, "AUTH", cmp.Or(caller.User, "default"), caller.Password)
	}
	_, err = conn.Write(appendCommand(appendCommand(request, words...), "QUIT"))
	r.must(err)
	reply, _ := io.ReadAll(conn) // Some commands close the connection.
	return reply
}

func appendCommand(out []byte, words ...string) []byte {
	out = fmt.Appendf(out, "*%d\r\n", len(words))
	for _, word := range words {
		out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(word), word)
	}
	return out
}
