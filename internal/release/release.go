// Package release compares the releases and the modules of Redis and Valkey servers.
package release

import (
	"slices"
	"strconv"
	"strings"
)

// Release is the version of a server, as INFO reports it. It is unknown if Redis is empty.
type Release struct {
	// Redis is redis_version. Valkey always reports 7.2.4 there, and its real version in Valkey.
	Redis, Valkey string
}

// FromInfo returns the release in the fields of an INFO reply.
func FromInfo(fields map[string]string) Release {
	return Release{Redis: fields["redis_version"], Valkey: fields["valkey_version"]}
}

// String returns the product and its version, such as "Valkey 8.1.0".
func (r Release) String() string {
	if r.Valkey != "" {
		return "Valkey " + r.Valkey
	}
	return "Redis " + r.Redis
}

// Series returns the product with its major and minor version, such as "Valkey 8.1".
func (r Release) Series() string {
	full := r.String()
	return full[:max(strings.LastIndex(full, "."), 0)]
}

// IsKnown reports whether the server has reported a version number.
func (r Release) IsKnown() bool { return r.IsAtLeast(1, 0) }

// IsAtLeast reports whether r has the features of the given Redis version. Every Valkey has those of Redis 7.2.
// The result is false if the release is unknown.
func (r Release) IsAtLeast(major, minor int) bool {
	return slices.Compare(majorMinor(r.Redis), []int{major, minor}) >= 0
}

// IsRedis reports whether r is Redis with the given major and minor version.
func (r Release) IsRedis(major, minor int) bool {
	return r.Valkey == "" && slices.Equal(majorMinor(r.Redis), []int{major, minor})
}

// IsOlderThan compares the Redis versions and then the Valkey versions, so Redis 7.2 is older than every
// Valkey. It ignores the patch version, which changes no data format. It is false if a release is unknown.
func (r Release) IsOlderThan(other Release) bool {
	return r.Redis != "" && slices.Compare(
		slices.Concat(majorMinor(r.Redis), majorMinor(r.Valkey)),
		slices.Concat(majorMinor(other.Redis), majorMinor(other.Valkey)),
	) < 0
}

// lastCommon is the last release in which Redis and Valkey have the same commands.
var lastCommon = []int{7, 2}

// HasCommandsOf reports whether r has every command that a master of the other release may replicate. Redis
// and Valkey have added different commands since 7.2, so neither has those of the other's later releases.
// The result is true if a release is unknown.
func (r Release) HasCommandsOf(master Release) bool {
	switch {
	case r.Redis == "":
		return true
	case slices.Compare(majorMinor(master.Valkey), lastCommon) > 0:
		return slices.Compare(majorMinor(r.Valkey), majorMinor(master.Valkey)) >= 0
	}
	return slices.Compare(majorMinor(r.Redis), majorMinor(master.Redis)) >= 0
}

// CountsAllErrors reports whether unexpected_error_replies includes every replicated command that r rejects.
// Redis 6.0 omits syntax errors, such as an unknown option, and WRONGTYPE.
func (r Release) CountsAllErrors() bool { return !r.IsOlderThan(Release{Redis: "6.2"}) }

// CountsExpiryAsChange reports whether rdb_changes_since_last_save includes the expired keys and hash fields that
// a master deletes in the background. That is the case since Valkey 9.2.
func (r Release) CountsExpiryAsChange() bool {
	return slices.Compare(majorMinor(r.Valkey), []int{9, 2}) >= 0
}

// HasRedis7Commands reports whether r has the commands and options that Redis 7.0 added, such as FUNCTION and
// SHUTDOWN NOW. The result is true if the release is unknown.
func (r Release) HasRedis7Commands() bool { return !r.IsOlderThan(Release{Redis: "7.0"}) }

// CanPauseWrites reports whether r has CLIENT PAUSE WRITE. The result is true if the release is unknown.
func (r Release) CanPauseWrites() bool { return !r.IsKnown() || r.IsAtLeast(6, 2) }

// WaitNeedsOwnWrite reports whether WAIT only waits for the writes of its own connection.
func (r Release) WaitNeedsOwnWrite() bool { return r.IsAtLeast(7, 2) }

// majorMinor returns the first two numbers of a version. A missing number is 0.
// It is small enough to be inlined, so that the result needs no allocation.
func majorMinor(version string) []int {
	numbers := parseMajorMinor(version)
	return numbers[:]
}

func parseMajorMinor(version string) [2]int {
	major, rest := cutNumber(version)
	minor, _ := cutNumber(strings.TrimPrefix(rest, "."))
	return [2]int{major, minor}
}

// cutNumber returns the number at the start of s, or 0, and the text after it.
func cutNumber(s string) (n int, rest string) {
	rest = strings.TrimLeft(s, "0123456789")
	n, _ = strconv.Atoi(s[:len(s)-len(rest)])
	return n, rest
}

// MissingModules returns the modules of a master that are not among those of a replica.
func MissingModules(master, replica []string) []string {
	return slices.DeleteFunc(slices.Clone(master), func(name string) bool { return slices.Contains(replica, name) })
}

// rdbFormats lists the releases that introduced a newer RDB format, newest first.
var rdbFormats = []struct {
	since  Release
	format int
}{
	{Release{Redis: "8.8"}, 14},
	{Release{Redis: "7.4"}, 12},
	{Release{Redis: "7.2"}, 11},
	{Release{Redis: "7.0"}, 10},
	{Release{Redis: "5.0"}, 9},
}

// LoadsRDB reports whether r is known to load an RDB file with the given format, which the release writer
// wrote. A release loads the files of all earlier releases of the same product. Valkey reports Redis 7.2, which
// has the last format that both products share.
func (r Release) LoadsRDB(format int, writer Release) bool {
	sameProduct := (r.Valkey == "") == (writer.Valkey == "")
	if r.Redis != "" && writer.Redis != "" && sameProduct && !r.IsOlderThan(writer) {
		return true
	}
	for _, known := range rdbFormats {
		if r.Redis != "" && !r.IsOlderThan(known.since) {
			return format <= known.format
		}
	}
	return false
}

// IsIncompatibleWith reports whether writer is the other product, and has an RDB format that no release of r's
// product loads. The formats diverged with Redis 7.4 and Valkey 9.0. The result is false if a release is unknown.
func (r Release) IsIncompatibleWith(writer Release) bool {
	if r.Valkey != "" {
		return writer.IsAtLeast(7, 4)
	}
	return r.IsKnown() && majorMinor(writer.Valkey)[0] >= 9
}
