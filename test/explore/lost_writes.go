package main

import (
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
)

// readLostWrites returns the writes of a group that are in the nodes' lost-writes files.
func (m *monitor) readLostWrites(g *group) (contents, error) {
	saved := contents{}
	if m.cluster == nil {
		return saved, nil
	}
	for _, node := range m.cluster.Nodes {
		paths, err := filepath.Glob(filepath.Join(node.Dir(), "data", lostwrites.Dir, g.name+"-*.resp"))
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			if err := saved.addFile(path); err != nil {
				return nil, err
			}
		}
	}
	return saved, nil
}

// addFile adds the values that the commands in a lost-writes file store.
func (c contents) addFile(path string) error {
	commands, err := lostwrites.Read(path, 0)
	if err != nil {
		return err
	}
	for _, command := range commands {
		var value string
		switch args := command.Args; args[0] {
		case "SET", "GETSET", "RPUSH":
			value = args[2]
		case "HSETEX", "HSET":
			value = args[len(args)-1]
		default:
			continue
		}
		id, err := strconv.Atoi(value)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		c[id] = true
	}
	return nil
}
