package lostwrites

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Journal records which writes of a file have been replayed, so that no INCR is applied twice. It
// is stored as FILE.played, with one write number per line. A negative number revokes an earlier
// line.
type Journal struct {
	file   *os.File
	played map[int]bool
}

// OpenJournal opens and locks the journal of the lost-writes file at path, and creates the journal
// if necessary. It fails without waiting if the journal is already locked, and also if it is
// corrupt.
func OpenJournal(path string) (*Journal, error) {
	f, err := os.OpenFile(JournalPath(path), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("another sentinelctl process is replaying %s: %w", path, err), f.Close())
	}
	lines, err := io.ReadAll(f)
	j := &Journal{f, map[int]bool{}}
	for line := range strings.Lines(string(lines)) {
		n, bad := strconv.Atoi(strings.TrimSuffix(line, "\n"))
		if bad != nil || !strings.HasSuffix(line, "\n") {
			err = fmt.Errorf("%s is corrupt: remove the line %.20q", f.Name(), line)
		}
		j.played[max(n, -n)] = n > 0
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return j, nil
}

// Played reports whether a write is recorded as replayed. That includes a write that was sent but
// got no reply.
func (j *Journal) Played(w Write) bool { return j.played[w.Number] }

// Record durably marks the writes as replayed or as not replayed. On error, the file is rolled
// back, but [Journal.Played] already reports the new state.
func (j *Journal) Record(writes []Write, played bool) error {
	if len(writes) == 0 {
		return nil
	}
	var lines []byte
	for _, w := range writes {
		if j.played[w.Number] = played; !played {
			lines = append(lines, '-')
		}
		lines = fmt.Appendln(lines, w.Number)
	}
	end, err := j.file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	_, err = j.file.Write(lines)
	if err = cmp.Or(err, j.file.Sync()); err != nil {
		return errors.Join(err, j.file.Truncate(end))
	}
	return nil
}

// Close closes the journal and releases its lock.
func (j *Journal) Close() error { return j.file.Close() }
