package acl

import (
	"slices"
	"strings"
)

// WithoutSecrets holds ACL rules, separated by spaces. At the end of a user's line, they leave the
// user its SENTINEL commands, but no way to get the secrets that the cluster stores. The user can
// neither back up nor restore the cluster, change users, nor read their password hashes.
const WithoutSecrets = "-shutdown -acl|setuser -acl|deluser -acl|load -acl|list -acl|getuser"

// Clearance is the part of the stored secrets that a caller may get. The secrets are the Redis
// passwords and the names of renamed commands. Each clearance includes the lower ones.
type Clearance int

// The clearances, from lowest to highest.
const (
	// NoSecrets shows only which commands are renamed.
	NoSecrets Clearance = iota
	// LegacyNames adds the names that a standalone proxy needs in synchronous mode, but only those that
	// v0.16.0 has already served to every client.
	LegacyNames
	// ToolNames adds all names that a standalone proxy and a backup of the Redis data need.
	ToolNames
	// AllNames adds the names of all renamed commands.
	AllNames
	// AllSecrets adds the passwords.
	AllSecrets
)

// Clearance decides which stored secrets a caller that acts as u may get. hasCredentials is true if
// the caller has given a password of u, or can read the data directory of the node.
//
// Proxies and data backups need fewer permissions than an application has, so a lack of permissions
// cannot deny their names. An application is recognized by its permission to discover the other
// Sentinels, which neither of them needs.
func (u User) Clearance(hasCredentials bool) Clearance {
	switch {
	case hasCredentials && u.May("shutdown"):
		return AllSecrets
	case u.hasRules(WithoutSecrets):
		return NoSecrets
	case hasCredentials && u.May("sentinel|set"):
		return AllNames
	case hasCredentials && !u.May("sentinel|sentinels"):
		return ToolNames
	}
	return LegacyNames
}

// hasRules reports whether the user has all the command rules, which are separated by spaces.
func (u User) hasRules(rules string) bool {
	for rule := range strings.FieldsSeq(rules) {
		if !slices.Contains(u.rules, rule) {
			return false
		}
	}
	return true
}
