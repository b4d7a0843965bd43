package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrNotInSync means that the replica did not catch up with its master in time.
var ErrNotInSync = errors.New("keys that exist only on the replica may have been deleted on the master")

// ErrEvicted means that the master may no longer have all keys that were copied to it.
var ErrEvicted = errors.New("the master evicted keys during the copy")

// Copy copies to a master the keys that only its replica has.
type Copy struct {
	Master, Replica *Server
	// Wait is how long the replica may take to catch up.
	Wait time.Duration
	// Detached is set if the replica has no link to the master and cannot catch up. Keys that the
	// master has deleted are then copied too.
	Detached bool
	// OnProgress, if set, is called after each batch with the number of keys that the current pass over the
	// replica has visited.
	OnProgress func(visited int)

	// Copied counts the keys that were written to the master.
	Copied int
	// Differ lists the keys that have a different value on the replica. NotCompared lists the keys
	// that were too large to compare, or that changed during the comparison.
	Differ, NotCompared []Key

	// The remaining results are set only for a detached replica.

	// Identical counts the keys that the master already had with the same value.
	Identical int
	// Differences describes the keys in Differ and NotCompared, the largest on the replica first.
	Differences []Difference
	// MissingLibraries and DifferingLibraries name the replica's function libraries that the master
	// does not have, or has with different code. Libraries are never copied.
	MissingLibraries, DifferingLibraries []string
}

// Run copies the keys that are missing on the master without overwriting any, and then compares the
// keys that both instances have. The results are in Copied, Differ and NotCompared, and keys that
// were copied before an error stay on the master. For a detached replica, it returns [ErrEvicted]
// if the master evicted any key meanwhile.
func (c *Copy) Run(ctx context.Context) error {
	if err := c.awaitCatchUp(ctx); err != nil {
		return err
	}
	if c.Detached {
		return c.runDetached(ctx)
	}
	return c.copyAndCompare(ctx)
}

// copyAndCompare scans the replica twice: first to copy the missing keys, and then to compare
// values.
func (c *Copy) copyAndCompare(ctx context.Context) error {
	err := c.scan(ctx, func(keys []Key) error {
		_, missing, err := c.Master.PartitionByExistence(ctx, keys)
		if err == nil {
			_, err = c.copyMissing(ctx, missing)
		}
		return err
	})
	if err != nil {
		return err
	}
	return c.scan(ctx, func(keys []Key) error { return c.compare(ctx, keys) })
}

// scan calls visit for all keys of the replica, in batches that each belong to one database. As
// with SCAN, a batch may be empty and a key may be visited more than once.
func (c *Copy) scan(ctx context.Context, visit func([]Key) error) error {
	databases, err := c.Replica.Info(ctx, "keyspace")
	if err != nil {
		return err
	}
	visited := 0
	for _, name := range slices.Sorted(maps.Keys(databases)) {
		database, err := strconv.Atoi(strings.TrimPrefix(name, "db"))
		if err != nil {
			continue
		}
		for cursor := ""; cursor != "0"; {
			replies, err := c.Replica.sendChecked(ctx, selectCommand(database),
				[]string{"SCAN", cmp.Or(cursor, "0"), "COUNT", strconv.Itoa(batchSize)})
			if err != nil {
				return err
			}
			page := flatten(replies[1])
			cursor = page[0]
			var keys []Key
			for _, name := range page[1:] {
				keys = append(keys, Key{database, name})
			}
			if err := visit(keys); err != nil {
				return err
			}
			if visited += len(keys); c.OnProgress != nil {
				c.OnProgress(visited)
			}
		}
	}
	return nil
}

// awaitCatchUp waits until the replica has all writes that the master has now, and returns
// [ErrNotInSync] after c.Wait. For a detached replica, it only checks that the master is still a
// master.
func (c *Copy) awaitCatchUp(ctx context.Context) error {
	master, err := c.Master.Info(ctx, "replication")
	if err != nil {
		return err
	}
	want, err := strconv.ParseInt(master["master_repl_offset"], 10, 64)
	if err != nil || master["role"] != "master" {
		return fmt.Errorf("%s is no longer a master; run the command again", c.Master.Addr)
	}
	if c.Detached {
		return nil
	}
	for end := time.Now().Add(c.Wait); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		replica, err := c.Replica.Info(ctx, "replication")
		if err != nil {
			return err
		}
		if has, err := strconv.ParseInt(replica["slave_repl_offset"], 10, 64); err == nil && has >= want &&
			replica["master_replid"] == master["master_replid"] {
			return nil
		}
	}
	return fmt.Errorf("%s has not caught up with %s within %v, so %w", c.Replica.Addr, c.Master.Addr,
		c.Wait, ErrNotInSync)
}

// ErrCopyUnconfirmed means that keys may or may not have been copied.
var ErrCopyUnconfirmed = errors.New("keys were sent to the master, but it did not respond")

// copyMissing copies keys, which must be in one database, from the replica to the master. It adds
// them to c.Copied, and returns their names, which are valid only without an error. A key is copied
// only if it stays missing on the master while the replica catches up and until the write. This
// avoids restoring a key whose deletion has not yet reached the replica.
func (c *Copy) copyMissing(ctx context.Context, keys []Key) (copied []string, err error) {
	if len(keys) == 0 {
		return nil, nil
	}
	if _, err := c.Master.sendPerKey(ctx, keys, "WATCH"); err != nil {
		return nil, err
	}
	_, missing, err := c.Master.PartitionByExistence(ctx, keys)
	if err != nil {
		return nil, err
	}
	commands, err := c.restoreCommands(ctx, missing)
	if err != nil {
		return nil, err
	}
	if err := c.Master.queue(ctx, commands); err != nil {
		return nil, err
	}
	replies, err := c.Master.exec(ctx)
	if err != nil && len(commands) > 0 && !isRefusal(err) {
		return nil, fmt.Errorf("%w: %w", ErrCopyUnconfirmed, err)
	}
	if err != nil {
		return nil, err
	}
	// A client wrote to one of the keys. Bisect, so that only that key is skipped.
	if half := len(keys) / 2; len(replies) < len(commands) && half > 0 {
		first, firstErr := c.copyMissing(ctx, keys[:half])
		second, err := c.copyMissing(ctx, keys[half:])
		return append(first, second...), cmp.Or(firstErr, err)
	}
	c.Copied += len(flatten(replies))
	for i := range replies {
		copied = append(copied, commands[i][1])
	}
	return copied, c.Master.firstRefusal(commands, replies)
}

// restoreCommands waits for the replica to catch up, and returns RESTORE commands that recreate the
// given keys with their values and TTLs on the replica. It skips keys that the replica no longer
// has.
func (c *Copy) restoreCommands(ctx context.Context, keys []Key) (commands [][]string, err error) {
	if err := c.awaitCatchUp(ctx); err != nil {
		return nil, err
	}
	dumps, dumpErr := c.Replica.sendPerKey(ctx, keys, "DUMP")
	ttls, err := c.Replica.sendPerKey(ctx, keys, "PTTL")
	if err = cmp.Or(dumpErr, err); err != nil {
		return nil, err
	}
	for i, k := range keys {
		payload, exists := dumps[i].(string)
		if ttl, _ := ttls[i].(int64); exists && (ttl > 0 || ttl == -1) {
			// WATCH already protects the master. REPLACE is for the replica, which also receives
			// this command and may be configured to crash if a replicated command fails.
			commands = append(commands, []string{"RESTORE", k.Name, fmt.Sprint(max(ttl, 0)), payload, "REPLACE"})
		}
	}
	return commands, nil
}

// compare adds the keys whose values differ between the instances to c.Differ, and those that are
// too large to compare to c.NotCompared. It skips keys that the master does not have. The keys must
// be in one database.
func (c *Copy) compare(ctx context.Context, keys []Key) error {
	sizes, err := c.Master.sendPerKey(ctx, keys, "MEMORY", "USAGE")
	if err != nil {
		return err
	}
	var small []Key
	for i, k := range keys {
		if size, exists := sizes[i].(int64); size > maxValueBytes {
			c.NotCompared = append(c.NotCompared, k)
		} else if exists {
			small = append(small, k)
		}
	}
	ours, masterErr := c.Master.sendPerKey(ctx, small, "DUMP")
	theirs, err := c.Replica.sendPerKey(ctx, small, "DUMP")
	err = cmp.Or(masterErr, err)
	for i := 0; err == nil && i < len(small); i++ {
		// Lag and hash table order also change a dump, so compare the values.
		if ours[i] != theirs[i] {
			err = c.compareValues(ctx, small[i])
		}
	}
	return err
}

// compareValues waits for the replica to catch up, and adds k to c.Differ if its values differ, or
// to c.NotCompared if it changed on the master meanwhile. TTLs are ignored. Both connections must
// have selected k's database.
func (c *Copy) compareValues(ctx context.Context, k Key) error {
	if _, err := c.Master.sendChecked(ctx, []string{"WATCH", k.Name}); err != nil {
		return err
	}
	if err := c.awaitCatchUp(ctx); err != nil {
		return err
	}
	ours, masterErr := c.Master.readKey(ctx, k.Name)
	theirs, replicaErr := c.Replica.readKey(ctx, k.Name)
	// The transaction only checks the WATCH. It is empty because Redis 7.0 and earlier refuse to
	// queue any command at maxmemory.
	unchanged, err := c.Master.transact(ctx, nil)
	if err == nil && unchanged == nil {
		c.NotCompared = append(c.NotCompared, k)
		return nil
	}
	if err = cmp.Or(masterErr, replicaErr, err); err == nil && !ours.equal(theirs) {
		c.Differ = append(c.Differ, k)
	}
	return err
}
