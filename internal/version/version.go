// Package version reports the version of the programs.
package version

import (
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
)

//go:embed RELEASE
var release string

// linked is set with the linker flag -X when make builds the programs.
var linked string

// String returns the release, such as 0.4.0, or a development version, such as 0.4.0-dev+COMMIT.
// The commit is omitted if Go did not record it.
func String() string {
	if linked != "" {
		return linked
	}
	dev := strings.TrimSpace(release) + "-dev"
	if info, ok := debug.ReadBuildInfo(); ok {
		if c := commit(info); c != "" {
			return dev + "+" + c
		}
	}
	return dev
}

// commit returns the short commit ID from the build information, or "". The ID comes from the
// working tree, or from the module version after go install PATH@COMMIT.
func commit(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return s.Value[:12]
		}
	}
	if found := pseudoVersionSuffix.FindStringSubmatch(info.Main.Version); found != nil {
		return found[1]
	}
	return ""
}

// pseudoVersionSuffix matches the timestamp and commit ID at the end of a Go pseudo-version.
var pseudoVersionSuffix = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+incompatible)?$`)
