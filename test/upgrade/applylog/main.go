// Applylog applies the Raft logs on its standard input and writes the resulting state of each. It
// is built with the state machine of each release, to compare their results for the same entries.
//
// A log is an entry count followed by length-prefixed entries. The result is a length-prefixed
// snapshot. All numbers are uvarints. Every log starts from a state with the servers a, b and c.
package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

func main() {
	in, out := bufio.NewReader(os.Stdin), bufio.NewWriter(os.Stdout)
	for {
		if err := apply(in, out); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
}

func apply(in *bufio.Reader, out *bufio.Writer) error {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return err
	}
	var servers []raftfsm.Server
	for _, id := range []string{"a", "b", "c"} {
		servers = append(servers, raftfsm.Server{ID: id, Address: id + ":1", Voter: true})
	}
	state := raftfsm.ApplyServers(raftfsm.New(), 1, servers)
	for i := range n {
		size, err := binary.ReadUvarint(in)
		if err != nil {
			return err
		}
		entry := make([]byte, size)
		if _, err := io.ReadFull(in, entry); err != nil {
			return err
		}
		c, err := raftfsm.Decode(entry)
		if err != nil {
			return fmt.Errorf("entry %d of %d: %w", i, n, err)
		}
		state, _ = raftfsm.Apply(state, i+2, c)
	}
	var image bytes.Buffer
	if err := raftfsm.WriteSnapshot(&image, state); err != nil {
		return err
	}
	if _, err := out.Write(binary.AppendUvarint(nil, uint64(image.Len()))); err != nil {
		return err
	}
	if _, err := out.Write(image.Bytes()); err != nil {
		return err
	}
	return out.Flush()
}
