package procedure

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/detector/redisconn"
	"github.com/raftsentinel/raftsentinel/failover/observed"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

const (
	// scanBatch is the COUNT of each SCAN, and scanPause is the pause before the next SCAN. A batch takes
	// Redis one or two milliseconds.
	scanBatch = 1000
	scanPause = 2 * time.Millisecond
	// scanTimeout limits each exchange of a count. It is generous, because nothing waits for a count.
	scanTimeout = 10 * time.Second
)

var (
	errDataChanged = errors.New("the instance's data or role has changed")
	errNoDatabases = errors.New("INFO keyspace lists no database")
)

// Count counts the live keys of a quarantined instance, and classifies any error. It is not a step, and may
// run concurrently with the other methods of the group.
func (g *Group) Count(ctx context.Context, m *raftfsm.Master, r observed.CountRequest) observed.Count {
	x := g.newExecution()
	c := observed.Count{CountRequest: r, BegunAt: x.clock.Now()}
	live, err := x.countLiveKeys(ctx, m, r)
	c.EndedAt = x.clock.Now()
	switch {
	case err == nil:
		c.Live, c.Complete = live, live <= r.Limit
	case redisconn.IsMasterDown(err):
		c.Failure, c.Detail = observed.CountMasterDown, "replica-serve-stale-data is no"
	case redisconn.IsDenied(err):
		c.Failure, c.Detail = observed.CountDenied, "the ACL permission for SCAN or SELECT is missing"
	case redisconn.IsUnknownCommand(err): // the reply would reveal the configured name, which may be secret
		c.Failure, c.Detail = observed.CountUnknownCommand, "SCAN or SELECT is renamed or disabled"
	default:
		c.Failure, c.Detail = observed.CountFailed, sanitize(redisconn.DescribeError(err))
	}
	return c
}

// countLiveKeys counts the live keys in all databases on a new connection, and stops once they exceed the
// request's limit. It fails unless the instance is isolated with the requested data before and after the
// scan. A count changes nothing, so leadership need not be confirmed.
func (x *execution) countLiveKeys(
	ctx context.Context,
	m *raftfsm.Master,
	r observed.CountRequest,
) (live int64, err error) {
	c, err := x.Dial(ctx, m, r.Instance)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	if err := x.checkUnchanged(ctx, c, r); err != nil {
		return 0, err
	}
	databases, err := x.listDatabases(ctx, c)
	if err != nil {
		return 0, err
	}
	for _, database := range databases {
		found, err := x.scanDatabase(ctx, c, database, r.Limit-live, r.ChecksFields)
		if live += found; err != nil || live > r.Limit {
			return live, err
		}
	}
	return live, x.checkUnchanged(ctx, c, r)
}

// checkUnchanged reads INFO, and returns errDataChanged unless the instance is isolated and has the requested
// data. It records an INFO that differs, so that the next request is based on it.
func (x *execution) checkUnchanged(ctx context.Context, c Conn, r observed.CountRequest) error {
	ctx, cancel := x.clock.WithTimeout(ctx, scanTimeout)
	defer cancel()
	i, err := c.Info(ctx)
	if err != nil {
		return err
	}
	if !i.ReplicatesFromUnusedAddr() || i.Loading || observed.DataVersionOf(i) != r.Data {
		x.group.recordInfo(r.Instance, i)
		return errDataChanged
	}
	return nil
}

// listDatabases returns the databases of an instance that is known to have keys, in ascending order.
func (x *execution) listDatabases(ctx context.Context, c Conn) ([]int, error) {
	ctx, cancel := x.clock.WithTimeout(ctx, scanTimeout)
	defer cancel()
	databases, err := c.Databases(ctx)
	if err == nil && len(databases) == 0 {
		return nil, errNoDatabases
	}
	return databases, err
}

// scanDatabase counts the live keys of one database, and stops once they exceed the limit. It does not
// select database 0, which is always scanned first.
func (x *execution) scanDatabase(
	ctx context.Context,
	c Conn,
	database int,
	limit int64,
	checksFields bool,
) (live int64, err error) {
	if database != 0 {
		within, cancel := x.clock.WithTimeout(ctx, scanTimeout)
		defer cancel()
		if err := c.Select(within, database); err != nil {
			return 0, err
		}
	}
	if checksFields {
		return x.scan(ctx, limit, func(within context.Context, cursor uint64) (uint64, int64, error) {
			next, names, err := c.ScanNames(within, cursor, scanBatch)
			if err != nil {
				return 0, 0, err
			}
			_, hashes, err := c.ScanNames(within, cursor, scanBatch, "TYPE", "hash")
			if err != nil {
				return 0, 0, err
			}
			live, err := x.countLiveAmong(ctx, c, names, hashes, limit)
			return next, live, err
		})
	}
	return x.scan(ctx, limit, func(within context.Context, cursor uint64) (uint64, int64, error) {
		return c.ScanCount(within, cursor, scanBatch)
	})
}

// countLiveAmong counts the keys that are not hashes whose fields have all expired, and stops once they exceed the
// limit. SCAN still lists such a hash on a replica. Only the given hashes are read.
func (x *execution) countLiveAmong(
	ctx context.Context,
	c Conn,
	keys, hashes []string,
	limit int64,
) (live int64, err error) {
	slices.Sort(hashes)
	for n, key := range keys {
		if _, isHash := slices.BinarySearch(hashes, key); !isHash {
			live++
			continue
		}
		fields, err := x.scan(ctx, 0, func(within context.Context, cursor uint64) (uint64, int64, error) {
			return c.ScanFieldCount(within, key, cursor, scanBatch)
		})
		// Each further attempt would add to the ACL log, and probably be refused too.
		if _, refused := errors.AsType[redisconn.ReplyError](err); refused {
			return live + int64(len(keys)-n), nil
		}
		if live += min(fields, 1); err != nil || live > limit {
			return live, err
		}
	}
	return live, nil
}

// scan adds up the results of one batch after another, until the cursor is 0 again or the sum exceeds the limit.
func (x *execution) scan(
	ctx context.Context,
	limit int64,
	batch func(ctx context.Context, cursor uint64) (next uint64, found int64, err error),
) (sum int64, err error) {
	for cursor := uint64(0); ; {
		within, cancel := x.clock.WithTimeout(ctx, scanTimeout)
		next, found, err := batch(within, cursor)
		cancel()
		if sum, cursor = sum+found, next; err != nil || cursor == 0 || sum > limit {
			return sum, err
		}
		x.clock.Sleep(scanPause)
		if err := ctx.Err(); err != nil {
			return sum, err
		}
	}
}
