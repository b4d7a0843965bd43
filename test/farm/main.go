// Command farm runs many simulated Redis servers in one process, for scale benchmarks. Each group
// is a master and a replica, and each server has its own port. A control port accepts one command
// per line, and replies with one line:
//
//	PING             replies +PONG
//	CRASH N ...      crashes the servers N, which reset their connections and refuse new ones
//	RESTART N ...    restarts the servers N
//	COUNT            replies with the number of commands that all servers have executed
//
// Initially, server 2k is the master of group k, and server 2k+1 is its replica.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/raftsentinel/raftsentinel/test/fakeredis"
)

func main() {
	// Real servers are single-threaded and run on other machines. Limit the CPU that the simulated
	// ones take from the processes under measurement.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	fmt.Fprintln(os.Stderr, "farm:", run(os.Args[1:]))
	os.Exit(1)
}

var errNoSuchServer = errors.New("no such server")

// run serves until an error occurs. Normally, a signal terminates the farm.
func run(args []string) error {
	f := flag.NewFlagSet("farm", flag.ContinueOnError)
	host := f.String("host", "127.1.0.1", "address of the servers")
	port := f.Int("port", 10000, "port of the first server; the others follow")
	groups := f.Int("sets", 1, "how many masters with a replica each")
	control := f.String("control", "", "HOST:PORT for commands")
	if err := f.Parse(args); err != nil {
		return err
	}
	var farm farm
	for k := range *groups {
		if err := farm.addGroup(*host, *port+2*k); err != nil {
			return err
		}
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", *control)
	if err != nil {
		return err
	}
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go farm.serveControl(conn)
	}
}

// farm contains the servers, in the order of their ports.
type farm struct {
	servers []*fakeredis.Instance
	count   atomic.Int64
}

// addGroup starts a master and its replica. Each group has its own network, so that groups do not
// contend for one lock.
func (f *farm) addGroup(host string, port int) error {
	addr := net.JoinHostPort(host, strconv.Itoa(port))
	n := fakeredis.NewNetNamed(addr)
	n.SaveCPU()
	n.LogOnly(func([]string) bool { f.count.Add(1); return false })
	master := n.Add(addr)
	replica := n.Add(net.JoinHostPort(host, strconv.Itoa(port+1)))
	replica.Replicate(master.Addr())
	f.servers = append(f.servers, master, replica)
	return errors.Join(master.ListenHere(), replica.ListenHere())
}

// serveControl executes the commands of one control connection until the connection fails.
func (f *farm) serveControl(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	in := bufio.NewReader(conn)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		answer, err := f.command(strings.Fields(line))
		if err != nil {
			answer = "-ERR " + err.Error()
		}
		if _, err := io.WriteString(conn, answer+"\r\n"); err != nil {
			return
		}
	}
}

func (f *farm) command(words []string) (string, error) {
	if len(words) == 0 {
		return "", errors.New("no command")
	}
	changes := map[string]func(*fakeredis.Instance){
		"CRASH":   (*fakeredis.Instance).Crash,
		"RESTART": func(i *fakeredis.Instance) { i.Restart(false) },
	}
	switch change, known := changes[words[0]]; {
	case words[0] == "PING":
		return "+PONG", nil
	case words[0] == "COUNT":
		return ":" + strconv.FormatInt(f.count.Load(), 10), nil
	case !known:
		return "", fmt.Errorf("no command %s", words[0])
	default:
		return "+OK", f.applyToServers(words[1:], change)
	}
}

// applyToServers concurrently applies change to the servers whose numbers are listed in words.
func (f *farm) applyToServers(words []string, change func(*fakeredis.Instance)) error {
	var wg sync.WaitGroup
	for _, w := range words {
		n, err := strconv.Atoi(w)
		if err != nil || n < 0 || n >= len(f.servers) {
			return fmt.Errorf("%w: %s of %d", errNoSuchServer, w, len(f.servers))
		}
		wg.Go(func() { change(f.servers[n]) })
	}
	wg.Wait()
	return nil
}
