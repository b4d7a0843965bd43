package main

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"regexp"
)

// A quarantine that follows the cluster's own repoint is a race with the resync, so it is a failure whichever wins.
// The test finds both commands in the log of the server, which the cluster cannot influence.

const unusedAddress = "127.0.0.1:1"

var replicaOfLine = regexp.MustCompile(`REPLICAOF (\S+) enabled`)

// repoints tracks the REPLICAOF commands that one server has logged.
type repoints struct {
	// offset is the length of the part of the log that has been scanned.
	offset int64
	// last is the address in the last command since the last step of the story, or "".
	last string
}

// scan consumes the complete lines of the text that follows the offset. It reports whether the server was pointed
// at the given master, and then at the unused address.
func (r *repoints) scan(text []byte, master string) (reversed bool) {
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	r.offset += int64(len(text))
	for _, match := range replicaOfLine.FindAllSubmatch(text, -1) {
		address := string(match[1])
		reversed = reversed || r.last == master && address == unusedAddress
		r.last = address
	}
	return reversed
}

// scanLog applies [repoints.scan] to the new lines of the server's log.
func (in *instance) scanLog() (reversed bool) {
	text, err := readFrom(in.LogPath(), in.repoints.offset)
	in.group.err = cmp.Or(in.group.err, err)
	return in.repoints.scan(text, in.group.master.host+":"+redisPort)
}

func readFrom(path string, offset int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	if _, err := file.Seek(offset, io.SeekStart); err != nil {
		return nil, err
	}
	return io.ReadAll(file)
}

// checkRepoints records whether the cluster has taken back a repoint.
func (g *group) checkRepoints() {
	for _, in := range g.instances {
		if in.scanLog() {
			g.logf("  %s was pointed at the master, and then at the unused address", in.name)
			g.reversedOn = in.name
		}
	}
}

// step runs a fault, a repair or a restore. That gives the cluster new evidence, which may overturn earlier repoints.
func (g *group) step(do func() error) error {
	g.checkRepoints()
	err := do()
	for _, in := range g.instances {
		in.scanLog()
		in.repoints.last = ""
	}
	return err
}
