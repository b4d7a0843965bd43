package probe

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/detector"
)

// withCheckpointFile runs a test with a busy master that has an AOF, and a fleet that has read it twice.
func withCheckpointFile(t *testing.T, test func(r *harness, path string)) {
	t.Helper()
	path := filepath.Join(t.TempDir(), CheckpointFile)
	withHarness(t, nil, func(r *harness) {
		r.net.Add(master).SetAOF(true)
		r.net.Add(replica).Replicate(addrOf(master))
		r.at(master).SetWriteRate(1000)
		r.fakeCluster.monitor("m", master)
		r.fleet.opts.CheckpointPath = path
		r.start()
		time.Sleep(2*InfoEvery + checkpointInterval)
		test(r, path)
	})
}

// restart replaces the fleet with that of a new process.
func (r *harness) restart() {
	r.stop()
	var err error
	if r.fleet, err = New(r.fleet.opts); err != nil {
		r.t.Fatal(err)
	}
	r.start()
}

func TestCheckpointOutlastsRestarts(t *testing.T) {
	withCheckpointFile(t, func(r *harness, _ string) {
		r.at(master).Crash()
		time.Sleep(time.Second)
		last := r.observe(master).Info
		for restarts := range 2 {
			r.restart()
			time.Sleep(2 * checkpointInterval)
			c := r.observe(master).Checkpoint
			if c == nil || c.RunID != last.RunID || c.Data != last.Dataset() {
				t.Fatalf("after %d restarts: got %+v, want the reading %+v", restarts+1, c, last.Dataset())
			}
			if want := 1000 * int64(detector.LongestTail/time.Second); c.TailBytes < want || c.TailBytes > want*11/10 {
				t.Errorf("got a tail of %d bytes, want about %d", c.TailBytes, want)
			}
		}
		if c := r.observe(replica).Checkpoint; c != nil {
			t.Errorf("the replica has the checkpoint %+v", c)
		}
	})
}

func TestIdleMasterCausesNoCheckpoint(t *testing.T) {
	withCheckpointFile(t, func(r *harness, path string) {
		r.at(master).SetWriteRate(0)
		time.Sleep(2 * InfoEvery)
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := os.Stat(path); err == nil {
			t.Error("the file was written again")
		}
	})
}

func TestCheckpointEndsWhenTheMasterResyncs(t *testing.T) {
	withCheckpointFile(t, func(r *harness, path string) {
		r.at(replica).Promote()
		r.at(master).Replicate(addrOf(replica))
		time.Sleep(2 * InfoEvery)
		if stored, err := readCheckpoints(path); err != nil || len(stored) > 0 {
			t.Errorf("got %v, %v; want no checkpoint", stored, err)
		}
	})
}

func TestDamagedCheckpointFileIsReplaced(t *testing.T) {
	withCheckpointFile(t, func(r *harness, path string) {
		r.stop()
		if err := os.WriteFile(path, []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		r.restart()
		time.Sleep(2 * checkpointInterval)
		if c := r.observe(master).Checkpoint; c != nil {
			t.Errorf("got the checkpoint %+v from a damaged file", c)
		}
		if stored, err := readCheckpoints(path); stored[addrOf(master)] == nil {
			t.Errorf("got %v, %v; want a checkpoint of the master", stored, err)
		}
	})
}
