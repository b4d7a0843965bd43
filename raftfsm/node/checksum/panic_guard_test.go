package checksum

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

func TestDamageToAnOpenFileIsReportedWithoutAPanic(t *testing.T) {
	page := int64(os.Getpagesize())
	zeroFrom := func(offset int64) func(*os.File, int64) error {
		return func(f *os.File, size int64) error {
			_, err := f.WriteAt(make([]byte, size-offset), offset)
			return err
		}
	}
	for name, damage := range map[string]func(f *os.File, size int64) error{
		"zeroed data pages": zeroFrom(metaPages * page),
		"zeroed file":       zeroFrom(0),
		"truncated":         func(f *os.File, _ int64) error { return f.Truncate(metaPages * page) },
		"emptied":           func(f *os.File, _ int64) error { return f.Truncate(0) },
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "raft.db")
			bolt, err := raftboltdb.NewBoltStore(path)
			check(t, err)
			g := &PanicGuard{Store: bolt, Path: path}
			defer func() { _ = g.Close() }() // It must not wait for a lock that a panic has left.
			check(t, g.StoreLog(testEntry(1)))
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			check(t, err)
			info, err := f.Stat()
			check(t, err)
			check(t, damage(f, info.Size()))
			check(t, f.Close())

			_, firstErr := g.FirstIndex()
			_, lastErr := g.LastIndex()
			_, getErr := g.Get([]byte(CandidateKey))
			_, termErr := g.GetUint64([]byte(TermKey))
			for i, err := range []error{
				firstErr, lastErr, getErr, termErr, g.GetLog(1, &raft.Log{}), g.StoreLog(testEntry(2)),
				g.DeleteRange(1, 1), g.Set([]byte(CandidateKey), []byte("a")), g.SetUint64([]byte(TermKey), 2),
			} {
				if !IsDamage(err) {
					t.Errorf("call %d: got %v; want damage", i, err)
				}
			}
		})
	}
}
