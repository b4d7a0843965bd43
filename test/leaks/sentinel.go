package leaks

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// listCommands returns the names of all commands and subcommands that COMMAND reports, such as "sentinel|masters".
func (r *run) listCommands() (names []string) {
	table, err := r.lab.Login(r.sentinelAddr, r.Admin.User, r.Admin.Password).Do(r.t.Context(), "COMMAND").Slice()
	r.must(err)
	const subcommands = 9 // the position in an entry
	for len(table) > 0 {
		entry := table[0].([]any)
		names, table = append(names, entry[0].(string)), append(table[1:], entry[subcommands].([]any)...)
	}
	if !slices.Contains(names, "sentinel|masters") {
		r.t.Fatalf("COMMAND reports no subcommands: %v", names)
	}
	slices.Sort(names)
	return names
}

// callCommands sends every command except SHUTDOWN, with each list of arguments that some command accepts.
func (r *run) callCommands(caller Login, names []string) {
	address := loopback + " " + strconv.Itoa(r.redis.Port())
	for _, name := range names {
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
		for _, args := range lists {
			words := append(strings.Split(name, "|"), strings.Fields(args)...)
			r.record("command "+name+" "+caller.String(), r.send(caller, words...))
			r.restoreMaster()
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
