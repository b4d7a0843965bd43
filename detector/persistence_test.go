package detector

import (
	"fmt"
	"strings"
	"testing"
)

// A foreground SAVE resets the count of writes, so the process may have received any number of them.
func TestForegroundSaveIsDetected(t *testing.T) {
	// The LRU clock wraps around 50 seconds after the start.
	const start, year = 107*lruClockRange - 50, 365 * 24 * 3600
	const exactTime = "server_time_usec:%d000000 uptime_in_seconds:10 lru_clock:%d rdb_last_save_time:%d"
	redis6 := func(uptime, clockLag, lastSave int64) string {
		return fmt.Sprintf("redis_version:6.0.16 uptime_in_seconds:%d lru_clock:%d rdb_last_save_time:%d",
			uptime, (start+uptime-clockLag)%lruClockRange, start+lastSave)
	}
	tests := []struct {
		name, text string
		saved      bool
	}{
		{"Redis 7 without a save", "redis_version:7.0.15 rdb_saves:0", false},
		{"Redis 7 after a save", "redis_version:7.0.15 rdb_saves:1", true},
		{"the save in FLUSHALL", fmt.Sprintf(exactTime, start+10, start, start+5), true},
		{"the LRU clock stopped during a load", fmt.Sprintf(exactTime, start+10, start, start), false},
		{"Redis 6 without a save", redis6(10, 0, 0), false},
		{"the clock lags", redis6(10, 1, 0), false},
		{"the second changed during startup", redis6(10, 0, -1), false},
		{"the clock has wrapped around", redis6(100, 0, 0), false},
		{"a year without a save", redis6(year, 0, 0), false},
		{"no clock", "redis_version:6.0.16 uptime_in_seconds:10 rdb_last_save_time:1798744936", false},
		{"Redis 6 after a save", redis6(10, 0, 2), true},
		{"a save after the clock has wrapped around", redis6(100, 0, 60), true},
		{"a save after a year", redis6(year, 0, year), true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			i := parseUnchangedMaster(t, "db0:keys=5,expires=0 "+tt.text)
			if i.Saved != tt.saved || i.Untouched == tt.saved {
				t.Errorf("got Saved %t and Untouched %t, want %t and %t", i.Saved, i.Untouched, tt.saved, !tt.saved)
			}
		})
	}
}

// A backup job may run SAVE on a master that has restarted empty. The restart guard must still recognize that master.
func TestForegroundSaveDoesNotHideAnEmptyRestart(t *testing.T) {
	const saved = "redis_version:6.0.16 uptime_in_seconds:10 lru_clock:110 rdb_last_save_time:105 "
	i := parseUnchangedMaster(t, saved+"db0:keys=0,expires=0")
	if !i.Saved || !i.Untouched || sourceOf(i) != SourceNothing {
		t.Errorf("without keys: got %+v and source %d, want Saved, Untouched and SourceNothing", i, sourceOf(i))
	}
	i = parseUnchangedMaster(t, saved+"db0:keys=20,expires=0 rdb_changes_since_last_save:20")
	if got := sourceOf(i); got != SourceUnproven {
		t.Errorf("after 20 writes: got source %d, want SourceUnproven", got)
	}
}

// parseUnchangedMaster parses the INFO of a master without changes or a background save. The space-separated fields
// add to those values or replace them.
func parseUnchangedMaster(t *testing.T, fields string) *Info {
	t.Helper()
	text := "role:master rdb_changes_since_last_save:0 rdb_last_bgsave_time_sec:-1 " + fields
	i, err := ParseInfo([]byte(strings.ReplaceAll(text, " ", "\r\n")))
	if err != nil {
		t.Fatal(err)
	}
	return i
}
