package acl

import (
	"slices"
	"strings"
)

// Categories returns Redis's ACL categories, in Redis's order.
func Categories() []string { return slices.Clone(categories) }

var categories = strings.Fields(
	"keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin " +
		"fast slow blocking dangerous connection transaction scripting",
)

// byCategories maps a set of Redis's ACL categories to the Sentinel commands that have them.
// Subcommands are written as command|subcommand.
var byCategories = map[string]string{
	"slow": `
		acl acl|cat acl|genpass acl|help acl|whoami client sentinel|help`,
	"admin slow dangerous": `
		acl|deluser acl|dryrun acl|getuser acl|list acl|load acl|log acl|save acl|setuser acl|users shutdown
		sentinel sentinel|ckquorum sentinel|config sentinel|debug sentinel|failover sentinel|flushconfig sentinel|get-master-addr-by-name
		sentinel|get-primary-addr-by-name sentinel|info-cache sentinel|is-master-down-by-addr sentinel|is-primary-down-by-addr sentinel|master
		sentinel|masters sentinel|monitor sentinel|myid sentinel|pending-scripts sentinel|primaries sentinel|primary sentinel|remove
		sentinel|replicas sentinel|reset sentinel|sentinels sentinel|set sentinel|simulate-failure sentinel|slaves`,
	"slow connection": `
		client|caching client|getname client|getredir client|help client|id client|info client|reply client|setinfo client|setname
		client|tracking client|trackinginfo command command|count command|docs command|getkeys command|getkeysandflags command|help command|info
		command|list`,
	"admin slow dangerous connection": `
		client|kill client|list client|no-evict client|pause client|unblock client|unpause`,
	"fast connection":      `auth hello ping quit reset`,
	"slow dangerous":       `info`,
	"admin fast dangerous": `role`,
	"pubsub slow":          `psubscribe punsubscribe subscribe unsubscribe`,
	"pubsub fast":          `publish`,
}

// command is a command that ACL rules can refer to.
type command struct {
	name       string
	categories []string
}

// commands lists all commands, sorted by name.
var commands = func() []command {
	var out []command
	for of, names := range byCategories {
		for name := range strings.FieldsSeq(names) {
			out = append(out, command{name, strings.Fields(of)})
		}
	}
	slices.SortFunc(out, func(a, b command) int { return strings.Compare(a.name, b.name) })
	return out
}()

// CategoriesOf returns the categories of a command, given its full name such as client|list. It
// returns nil for an unknown command.
func CategoriesOf(name string) []string {
	i, known := slices.BinarySearchFunc(commands, name, func(c command, name string) int {
		return strings.Compare(c.name, name)
	})
	if !known {
		return nil
	}
	return commands[i].categories
}
