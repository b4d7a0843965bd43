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
			text := "role:master rdb_changes_since_last_save:0 rdb_last_bgsave_time_sec:-1 " + tt.text
			i, err := ParseInfo([]byte(strings.ReplaceAll(text, " ", "\r\n")))
			if err != nil {
				t.Fatal(err)
			}
			if i.HasRDB != tt.saved || i.Untouched == tt.saved {
				t.Errorf("got HasRDB %t and Untouched %t, want %t and %t", i.HasRDB, i.Untouched, tt.saved, !tt.saved)
			}
		})
	}
}
