package redisconn

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// These commands request the sections that [detector.ParseInfo] needs. Requesting all sections
// costs ten times as much, and INFO accepts several sections only since Redis 7.0. One command per
// section works on every version, and the single command is used once a reading has shown that the
// version supports it.
var (
	infoCommands = [][]string{
		{"INFO", "server"},
		{"INFO", "replication"},
		{"INFO", "persistence"},
		{"INFO", "keyspace"},
		{"INFO", "clients"},
		{"INFO", "stats"},
		{"INFO", "errorstats"},
	}
	infoCommand = [][]string{
		{"INFO", "server", "replication", "persistence", "keyspace", "clients", "stats", "errorstats"},
	}
)

// These variants add the memory section, which is long. That section is read in three cases:
//   - The instance has 1 to [fewKeys] keys, too few to indicate the amount of data.
//   - The reading is the first on its connection or follows a reading during loading, so the
//     process may have restarted.
//   - The instance is a replica, which may have to be compared with a restarted master immediately.
//     Even without keys, it may have function libraries.
var (
	infoCommandsWithMemory = append(slices.Clip(infoCommands), []string{"INFO", "memory"})
	infoCommandWithMemory  = [][]string{append(slices.Clip(infoCommand[0]), "memory")}
)

// These variants also add the section commandstats, which shows how much of the memory is statistics. It is read
// in the first reading on a connection, and while the memory use is between statisticsFrom and statisticsUpTo.
var (
	infoCommandsWithStatistics = append(slices.Clip(infoCommandsWithMemory), []string{"INFO", "commandstats"})
	infoCommandWithStatistics  = [][]string{append(slices.Clip(infoCommandWithMemory[0]), "commandstats")}
)

const statisticsFrom, statisticsUpTo = 512 << 10, 16 << 20

const fewKeys = 1000

// nextInfoCommands returns the commands for the next INFO reading on this connection. The previous
// reading determines whether all sections fit into one command (Redis 7.0 or later), and whether
// the memory section is requested.
func (c *Conn) nextInfoCommands() [][]string {
	switch {
	case c.multiSectionInfo && c.skipMemoryInfo && c.memoryRequested:
		return infoCommandWithMemory
	case c.skipMemoryInfo && c.memoryRequested:
		return infoCommandsWithMemory
	case c.multiSectionInfo && c.skipMemoryInfo:
		return infoCommand
	case c.multiSectionInfo && c.skipStatistics:
		return infoCommandWithMemory
	case c.multiSectionInfo:
		return infoCommandWithStatistics
	case c.skipMemoryInfo:
		return infoCommands
	case c.skipStatistics:
		return infoCommandsWithMemory
	}
	return infoCommandsWithStatistics
}

// RequestMemoryInfo sets whether every reading has [detector.Info.UsedMemory] and its limit. No other field is
// affected. It must not be called between [Conn.Info] and [Conn.InfoLate].
func (c *Conn) RequestMemoryInfo(on bool) { c.memoryRequested = on }

// Info reads and parses INFO. If the instance rejects the command, the error is a [ReplyError].
func (c *Conn) Info(ctx context.Context) (*detector.Info, error) {
	var replies infoReplies
	err := c.roundTrip(ctx, maxLargeReply, func() error { return replies.read(c) }, c.nextInfoCommands()...)
	if err != nil {
		return nil, err
	}
	defer c.in.finish()
	return c.parseInfo(replies)
}

// InfoLate continues to read the reply to a [Conn.Info] call that timed out, and sends nothing.
// After a reply, the connection is usable again; see [Conn.ReadLate].
func (c *Conn) InfoLate(ctx context.Context) (*detector.Info, error) {
	var replies infoReplies
	if err := c.resumeRead(ctx, len(c.nextInfoCommands()), func() error { return replies.read(c) }); err != nil {
		return nil, err
	}
	defer c.in.finish()
	return c.parseInfo(replies)
}

// infoReplies are the replies of an INFO exchange. They point into the connection's buffer until
// [reader.finish]. Parse them after the exchange has returned: the frames of both together would
// double the stack of every probe.
type infoReplies []any

func (r *infoReplies) read(c *Conn) (err error) {
	*r, err = c.in.readRepliesInPlace(len(c.nextInfoCommands()))
	return err
}

// parseInfo parses the replies to [Conn.nextInfoCommands], and notes which commands the next
// reading needs.
func (c *Conn) parseInfo(replies []any) (*detector.Info, error) {
	sections := make([][]byte, 0, len(replies))
	for _, r := range replies {
		switch r := r.(type) {
		case []byte:
			sections = append(sections, r)
		case string:
			sections = append(sections, []byte(r))
		case ReplyError:
			c.multiSectionInfo = false // The instance may have rejected the multi-section form.
			return nil, r
		default:
			return nil, c.wrapError(infoCommands[0], fmt.Errorf("%w: unexpected reply of type %T", errProtocol, r))
		}
	}
	text := joinSections(sections)
	info, err := detector.ParseInfo(text)
	if err != nil {
		return nil, c.wrapError(infoCommands[0], err)
	}
	info.Text = detector.KeepText(text)
	if c.skipMemoryInfo && c.memoryRequested {
		// Failover decisions use these fields, and must not depend on whether an operator lists the instances.
		info.Size, info.Libraries = 0, 0
	}
	c.multiSectionInfo = detector.IsRedis7OrLater(info.Version)
	c.skipMemoryInfo = !info.Loading && info.Role != raftfsm.RoleReplica && (info.Keys <= 0 || info.Keys > fewKeys)
	used := info.Size + info.StatisticsSize
	c.skipStatistics = !c.multiSectionInfo || !info.Loading && (used < statisticsFrom || used > statisticsUpTo)
	return info, nil
}

// joinSections concatenates INFO sections. A single one is not copied.
func joinSections(sections [][]byte) []byte {
	if len(sections) == 1 {
		return sections[0]
	}
	return bytes.Join(sections, []byte("\r\n"))
}

// offsetIn returns the replication offset in an INFO text, or -1 if there is none.
func offsetIn(text string) int64 {
	info, err := detector.ParseInfo([]byte(text))
	if err != nil {
		return -1
	}
	return info.Offset
}
