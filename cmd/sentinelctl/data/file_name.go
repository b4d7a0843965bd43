package data

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	rdbSuffix = ".rdb"
	// maxRDBName leaves room for the name of the partial manifest within the limit of common file systems.
	maxRDBName = 255 - len(manifestSuffix+partialSuffix)
)

// fileName returns the name of the RDB file of a backup.
func (m Manifest) fileName() string {
	suffix := "-" + m.Time.Format("20060102T150405.000Z")
	if m.BeforeRestore {
		suffix += "-before-restore"
	}
	if name := url.PathEscape(m.Master) + suffix + rdbSuffix; len(name) <= maxRDBName {
		return name
	}
	return url.PathEscape(abbreviate(m.Master)) + suffix + rdbSuffix
}

// abbreviate returns a unique substitute for a master's name that is too long for a file name once it is escaped.
func abbreviate(master string) string {
	const keptBytes = 48
	start := strings.ToValidUTF8(master[:min(len(master), keptBytes)], "")
	return fmt.Sprintf("%s~%.8x", start, sha256.Sum256([]byte(master)))
}

// hasAOFBaseName reports whether a file, or the target of a link, is named like the base file of an AOF. Valkey 9.1
// reuses the file of a full resync as that base, so its header does not show what it is.
func hasAOFBaseName(path string) bool {
	target, _ := filepath.EvalSymlinks(path) // The result is empty after an error.
	return aofBaseName.MatchString(path) || aofBaseName.MatchString(target)
}

var aofBaseName = regexp.MustCompile(`\.\d+\.base\.rdb$`)

var regularBackupName = regexp.MustCompile(`^(.+)-\d{8}T\d{6}\.\d{3}Z\.rdb$`)

// masterInFileName returns the master's name or its abbreviation, or "" if "data backup" did not name the file.
func masterInFileName(name string) (master string) {
	if found := regularBackupName.FindStringSubmatch(name); found != nil {
		master, _ = url.PathUnescape(found[1]) // The result is empty after an error.
	}
	return master
}
