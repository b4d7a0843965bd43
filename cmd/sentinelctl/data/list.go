package data

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
)

// List prints the backups in dir, newest first. If maxAge is not 0, it fails with
// [exit.CheckFailed] unless every master in dir has a backup that is at most that old.
func List(c *console.Console, dir string, maxAge time.Duration) error {
	backups, damaged, err := readDirectory(dir)
	if err != nil {
		if maxAge > 0 && errors.Is(err, os.ErrNotExist) {
			return exit.Checkf("there is no backup: %w", err)
		}
		return exit.Failedf("%w", err)
	}
	for _, err := range damaged {
		c.Noticef("warning: ignoring a damaged backup: %v", err)
	}
	t := render.NewTable("MASTER", "TIME", "AGE", "KEYS", "SIZE", "SERVER", "FILE")
	for _, b := range backups {
		t.Add(b.Master, b.Time.Format(time.RFC3339), age(b.Time), b.Keys, render.Bytes(b.Size), b.Server, b.Path)
	}
	document := struct {
		Backups []stored `json:"backups"`
	}{append([]stored{}, backups...)}
	if err := c.PrintTable(document, t); err != nil || maxAge == 0 {
		return err
	}
	return checkAge(backups, dir, maxAge)
}

// checkAge fails unless each master's first entry in backups is at most maxAge old. It ignores the
// backups that a restore made, which would hide a broken schedule.
func checkAge(backups []stored, dir string, maxAge time.Duration) error {
	backups = slices.DeleteFunc(slices.Clone(backups), func(b stored) bool { return b.BeforeRestore })
	if len(backups) == 0 {
		return exit.Checkf("there is no backup in %s", dir)
	}
	var outdated []string
	seen := map[string]bool{}
	for _, b := range backups {
		if !seen[b.Master] && time.Since(b.Time) > maxAge {
			outdated = append(outdated, fmt.Sprintf("the newest backup of %s is %s old", b.Master, age(b.Time)))
		}
		seen[b.Master] = true
	}
	if len(outdated) > 0 {
		return exit.Checkf("%s; the limit is %v", strings.Join(outdated, ", "), maxAge)
	}
	return nil
}
