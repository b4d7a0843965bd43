package pod

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/detector"
	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// volume is a real replica with an AOF, whose position has been recorded before the master's last write.
type volume struct {
	*testing.T
	servers  *launcher.Launcher
	server   *launcher.Redis
	client   *redis.Client
	files    dataFiles
	recorded *detector.Info
}

func newVolume(t *testing.T) *volume {
	t.Helper()
	v := &volume{T: t}
	var err error
	v.servers, err = launcher.New(t.TempDir())
	v.must(err)
	t.Cleanup(func() { _ = v.servers.Close() })
	master, writer := v.start(launcher.RedisOptions{Config: []string{"repl-diskless-sync-delay 0"}})
	v.server, v.client = v.start(launcher.RedisOptions{
		ReplicaOf: master.Addr(), Config: []string{"appendonly yes", "save 3600 1"},
	})
	v.files = dataFilesOf(fmt.Sprintf("appendonly yes\ndir %q", v.server.Dir()))
	wait.True(t, "the replica has a complete AOF", func() bool {
		v.recorded = v.info()
		return v.recorded.InSync() && v.recorded.AOFComplete
	})
	v.record()
	v.must(writer.Set(t.Context(), "key", 1, 0).Err())
	wait.For(t, "the write arrives", func(ctx context.Context) error { return v.client.Get(ctx, "key").Err() })
	return v
}

func (v *volume) must(err error) {
	v.Helper()
	if err != nil {
		v.Fatal(err)
	}
}

func (v *volume) start(o launcher.RedisOptions) (*launcher.Redis, *redis.Client) {
	v.Helper()
	server, err := v.servers.Redis(o)
	v.must(err)
	v.must(server.Start(v.Context()))
	c := redis.NewClient(&redis.Options{Addr: server.Addr()})
	v.Cleanup(func() { _ = c.Close() })
	return server, c
}

func (v *volume) info() *detector.Info {
	v.Helper()
	info, err := readInfo(v.Context(), v.client)
	v.must(err)
	return info
}

func (v *volume) record() {
	v.Helper()
	hooks := &Hooks{TLSConfig: func(string) (*tls.Config, error) { return nil, nil }}
	v.must(v.files.recordPosition(v.Context(), v.client, hooks.readSibling))
}

func (v *volume) positionAtStart() *position {
	v.Helper()
	v.must(v.files.checkPosition())
	return v.files.readPosition()
}

func TestPositionIsExactAfterAShutdown(t *testing.T) {
	v := newVolume(t)
	v.must(v.client.ReplicaOf(t.Context(), "NO", "ONE").Err())
	final := v.info()
	v.must(v.server.Stop())
	for _, start := range []string{"the first start", "a start without the RDB file"} {
		p := v.positionAtStart()
		if p == nil || !p.Exact || p.ReplID != final.ReplID || p.Offset != final.Offset {
			t.Fatalf("%s: got %+v; want exactly offset %d of %s", start, p, final.Offset, final.ReplID)
		}
		if !lineageOf([]sibling{{position: p}}).hasReplaced(p, &position{ReplID: v.recorded.ReplID}) {
			t.Errorf("%s: %+v does not descend from the recorded history", start, p)
		}
		v.must(os.RemoveAll(v.files.rdb))
	}
}

func TestPositionIsInexactAfterACrash(t *testing.T) {
	v := newVolume(t)
	v.must(v.client.Save(t.Context()).Err())
	v.must(v.client.ReplicaOf(t.Context(), "NO", "ONE").Err())
	wait.For(t, "a write is newer than the RDB file", func(ctx context.Context) error {
		if v.files.aofModifiedAt().After(modifiedAt(v.files.rdb)) {
			return nil
		}
		return fmt.Errorf("not yet, after %v", v.client.Incr(ctx, "key"))
	})
	v.must(v.server.Kill())
	if p := v.positionAtStart(); p == nil || p.Exact || p.ReplID != v.recorded.ReplID {
		t.Errorf("got %+v; want an inexact position in the recorded history %s", p, v.recorded.ReplID)
	}
}

func TestPositionOfOtherDataIsIgnored(t *testing.T) {
	for name, change := range map[string]func(f dataFiles) error{
		"the AOF was written much later": func(f dataFiles) error {
			return os.Chtimes(f.position, time.Time{}, time.Now().Add(-time.Minute))
		},
		"the record is damaged": func(f dataFiles) error { return os.Truncate(f.position, 20) },
		"a backup was restored": func(f dataFiles) error {
			if err := os.WriteFile(f.staged, nil, 0o600); err != nil {
				return err
			}
			return f.replaceWith(f.staged, f.dir+"/previous")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := newVolume(t)
			v.must(v.server.Stop())
			v.must(change(v.files))
			if p := v.positionAtStart(); p != nil || exists(v.files.position) {
				t.Errorf("got %+v; want no position, and no record", p)
			}
		})
	}
}

func TestPositionContinuesAfterAPromotionFromTheAOF(t *testing.T) {
	v := newVolume(t)
	v.must(v.client.ReplicaOf(t.Context(), "127.0.0.1", "1").Err())
	v.must(v.client.ConfigSet(t.Context(), positionSetting, "ARM64-COW-BUG").Err())
	v.must(v.client.ConfigRewrite(t.Context()).Err())
	v.must(v.server.Stop())
	stopped := v.positionAtStart()
	v.must(v.server.Start(t.Context()))
	if _, err := publishedPosition(t.Context(), v.client); !errors.Is(err, errNotPublished) {
		t.Errorf("before the first probe: got %v; want %v", err, errNotPublished)
	}
	wait.True(t, "the AOF is loaded", func() bool { return !v.info().Loading })
	v.record()
	v.must(v.client.ReplicaOf(t.Context(), "NO", "ONE").Err())
	v.record()
	promoted := v.info()
	v.start(launcher.RedisOptions{ReplicaOf: v.server.Addr()})
	wait.True(t, "the first replica changes the replication ID", func() bool {
		return v.info().ReplID != promoted.ReplID
	})
	v.record()

	p, err := publishedPosition(t.Context(), v.client)
	v.must(err)
	l, further := lineageOf([]sibling{{position: p}}), &position{ReplID: stopped.ReplID, Offset: stopped.Offset + 1}
	if !l.hasReplaced(p, stopped) || l.compare(stopped, p) != contained || l.compare(further, p) != ahead {
		t.Errorf("got %+v; want a history that continues exactly from %+v", p, stopped)
	}
	setting := v.client.ConfigGet(t.Context(), positionSetting).Val()[positionSetting]
	if words := strings.Fields(setting); len(words) != 2 || words[0] != "ARM64-COW-BUG" {
		t.Errorf("%s is %q; want the operator's word and one position", positionSetting, setting)
	}
}

func TestReplicaLearnsThePromotionsOfItsMaster(t *testing.T) {
	v := newVolume(t)
	master := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", v.recorded.MasterHost, v.recorded.MasterPort)})
	defer func() { _ = master.Close() }()
	reinstalled := promotion{ReplID: v.recorded.ReplID, Parent: "old", Start: -1, ParentOffset: 70}
	published := &position{ReplID: v.recorded.ReplID, Promotions: []promotion{reinstalled}}
	v.must(publishPosition(t.Context(), master, published))
	v.must(os.Remove(v.files.position))
	v.record()
	p, leftOut := v.files.readPosition(), &position{ReplID: "old", Offset: 129}
	if got := lineageOf([]sibling{{position: p}}).compare(leftOut, p); got != ahead {
		t.Errorf("without its master, %+v does not show that %+v is ahead", p, leftOut)
	}
}

// A probe that found no record would forget the promotions in it.
func TestPositionIsReadableWhileItIsReplaced(t *testing.T) {
	files := dataFiles{position: filepath.Join(t.TempDir(), "position.json")}
	write := func(offset int64) {
		if err := files.writePosition(&position{ReplID: "a", Offset: offset}); err != nil {
			t.Error(err)
		}
	}
	write(0)
	var writer sync.WaitGroup
	defer writer.Wait()
	const writes = 200
	writer.Go(func() {
		for offset := range int64(writes) {
			write(offset + 1)
		}
	})
	for offset := int64(0); offset < writes && !t.Failed(); {
		p := files.readPosition()
		if p == nil {
			t.Fatalf("the record was unreadable after offset %d", offset)
		}
		offset = p.Offset
	}
}
