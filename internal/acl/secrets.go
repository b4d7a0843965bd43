package acl

import (
	"slices"
	"strings"
)

// WithoutSecrets holds ACL rules, separated by spaces. At the end of a user's line, they leave the
// user its SENTINEL commands, but no way to get the secrets that the cluster stores. The user can
// neither back up nor restore the cluster, change users, nor read their password hashes.
const WithoutSecrets = "-shutdown -acl|setuser -acl|deluser -acl|load -acl|list -acl|getuser"

// applicationMark holds the rules by which a generated user for applications is recognized.
const applicationMark = "+@connection -@dangerous +@pubsub -publish"

// Clearance is the part of the stored secrets that a caller may get. The secrets are the Redis
// passwords and the names of renamed commands. Each clearance includes the lower ones.
type Clearance int

// The clearances, from lowest to highest.
const (
	// NoSecrets shows only which commands are renamed.
	NoSecrets Clearance = iota
	// ProxyNames adds the names that a standalone proxy needs in synchronous mode.
	ProxyNames
	// BackupNames adds the names that a backup of the Redis data needs.
	BackupNames
	// AllNames adds the names of all renamed commands.
	AllNames
	// AllSecrets adds the passwords.
	AllSecrets
)

// Clearance decides which stored secrets a caller that acts as u may get. hasCredentials is true if
// the caller has given a password of u, or can read the data directory of the node.
//
// Proxies and data backups need fewer permissions than an application has, and proxies need no
// credentials. So a lack of permissions cannot deny their names. Only explicit rules do.
func (u User) Clearance(hasCredentials bool) Clearance {
	switch {
	case hasCredentials && u.May("shutdown"):
		return AllSecrets
	case u.hasRules(WithoutSecrets), u.hasRules(applicationMark):
		return NoSecrets
	case !hasCredentials:
		return ProxyNames
	case u.May("sentinel|set"):
		return AllNames
	}
	return BackupNames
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
