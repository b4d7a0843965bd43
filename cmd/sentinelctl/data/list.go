package data

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// List prints the backups in dir, newest first. If maxAge is not 0, it fails with
// [exit.CheckFailed] unless every master in dir has a backup that is at most that old.
func List(c *console.Console, dir string, maxAge time.Duration) error {
	d, err := readDirectory(dir)
	if err != nil {
		if maxAge > 0 && errors.Is(err, os.ErrNotExist) {
			return exit.Checkf("there is no backup: %w", err)
		}
		return exit.Failedf("%w", err)
	}
	now := time.Now()
	for _, warning := range d.warnings(now) {
		c.Noticef("warning: %s", warning)
	}
	if err := d.print(c); err != nil || maxAge == 0 {
		return err
	}
	if len(d.masters) == 0 {
		return exit.Checkf("there is no backup in %s", dir)
	}
	return d.checkAge(now, maxAge)
}

func (d *directory) print(c *console.Console) error {
	t := render.NewTable("MASTER", "TIME", "AGE", "KEYS", "SIZE", "SERVER", "FILE")
	for _, b := range d.backups {
		t.Add(b.Master, b.Time.Format(time.RFC3339), age(b.Time), b.Keys, render.Bytes(b.Size), b.Server, b.Path)
	}
	document := struct {
		Backups []stored   `json:"backups"`
		Bare    []bareFile `json:"files_without_manifest"`
	}{d.backups, d.bare}
	if err := c.PrintTable(document, t); err != nil || c.JSON || len(d.bare) == 0 {
		return err
	}
	c.Linef("\nRDB files without a manifest, which do not count for --keep and --max-age:")
	t = render.NewTable("MODIFIED", "SIZE", "FILE")
	for _, f := range d.bare {
		t.Add(f.Modified.Format(time.RFC3339), render.Bytes(f.Size), f.Path)
	}
	return t.Write(c.Out)
}

// maxClockSkew is how far the clock of the host that made a backup may be ahead.
const maxClockSkew = 5 * time.Minute

func (m Manifest) hasFutureDate(now time.Time) bool { return m.Time.Sub(now) > maxClockSkew }

func (d *directory) warnings(now time.Time) (warnings []string) {
	for _, err := range d.damaged {
		warnings = append(warnings, fmt.Sprintf("ignoring a damaged backup: %v", err))
	}
	clusters := map[string][]string{}
	for _, b := range d.backups {
		if b.hasFutureDate(now) {
			warnings = append(warnings, b.Path+" has a future date, so it does not count for --max-age; "+
				"check the clocks of this host and of the host that made it")
		}
		if !b.BeforeRestore && !slices.Contains(clusters[b.Master], b.ClusterID) {
			clusters[b.Master] = append(clusters[b.Master], b.ClusterID)
		}
	}
	for _, master := range slices.Sorted(maps.Keys(clusters)) {
		if ids := clusters[master]; len(ids) > 1 {
			warnings = append(warnings, fmt.Sprintf("%s has backups of several clusters (%s), and any of them "+
				"satisfies --max-age; use a separate directory for each cluster", master, text.JoinFirstFew(ids, ", ")))
		}
	}
	return warnings
}

// checkAge fails unless each master has a backup that is at most maxAge old. It ignores the backups that
// a restore made and those with a future date, which would hide a broken schedule.
func (d *directory) checkAge(now time.Time, maxAge time.Duration) error {
	var problems []string
	for _, master := range slices.Sorted(maps.Keys(d.masters)) {
		newest := slices.IndexFunc(d.backups, func(b stored) bool {
			return (b.Master == master || abbreviate(b.Master) == master) && !b.BeforeRestore && !b.hasFutureDate(now)
		})
		if newest < 0 {
			problems = append(problems, master+" has no intact backup with a manifest and a valid date")
		} else if old := now.Sub(d.backups[newest].Time); old > maxAge {
			problems = append(problems,
				fmt.Sprintf("the newest backup of %s is %v old", master, old.Round(time.Second)))
		}
	}
	if len(problems) > 0 {
		return exit.Checkf("%s; the limit is %v", strings.Join(problems, ", "), maxAge)
	}
	return nil
}
