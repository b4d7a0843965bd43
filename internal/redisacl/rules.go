package redisacl

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

const mask = "******"

// Rules are the rules of one user, as ACL LIST shows them. The empty value stands for a user that does
// not exist. Rules contain password hashes, so every formatter masks them.
type Rules string

// Format writes a mask for every verb.
func (Rules) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(mask)) }

// MarshalText returns a mask for JSON and for logs.
func (Rules) MarshalText() ([]byte, error) { return []byte(mask), nil }

// Digest returns a short value that is equal only for equal rules, and reveals no password hash.
func (r Rules) Digest() string {
	sum := sha256.Sum256([]byte(r))
	return string(sum[:16])
}

// selectors returns the words of the root rules, followed by those of each selector.
func (r Rules) selectors() (all [][]string) {
	for i, selector := range strings.Split(string(r), " (") {
		if i > 0 {
			selector = strings.TrimSuffix(selector, ")")
		}
		// Only a space separates rules. A key pattern may contain other Unicode white space.
		all = append(all, strings.FieldsFunc(selector, func(c rune) bool { return c == ' ' }))
	}
	return all
}

// Normalize splits the rules into the passwords and the other rules, and sorts both so that they can be
// compared. If all is false, it omits the rules that Redis versions format differently: channels, commands
// and databases. Each selector remains a separate list of rules. The passwords are hashes, and are not masked.
func (r Rules) Normalize(all bool) (passwords, rules string) {
	var hashes, selectors []string
	for _, selector := range r.selectors() {
		// The order of rules does not matter, except that a command rule overrides the categories
		// before it. Command rules are therefore sorted only between two categories. This
		// assumes that Redis lists a command before its subcommands.
		var kept, commands []string
		afterCategory := 0
		for _, word := range selector {
			enablesUser := word == "on" || word == "off"
			keyPattern := isKeyPattern(word)
			switch {
			case word == "nopass" || word[0] == '#':
				hashes = append(hashes, word)
			case all && isCategoryRule(word):
				slices.Sort(commands[afterCategory:])
				commands = append(commands, word)
				afterCategory = len(commands)
			case all && isCommandRule(word):
				commands = append(commands, word)
			case enablesUser, keyPattern, all && word != "sanitize-payload": // Only some releases list that default.
				kept = append(kept, word)
			}
		}
		slices.Sort(kept)
		slices.Sort(commands[afterCategory:])
		selectors = append(selectors, strings.Join(append(kept, commands...), " "))
	}
	slices.Sort(hashes)
	slices.Sort(selectors)
	return strings.Join(hashes, " "), strings.Join(selectors, "; ")
}

// Arguments returns the arguments of ACL SETUSER that replace all rules of a user with r.
func (r Rules) Arguments() []string {
	selectors := r.selectors()
	args := append([]string{"reset"}, selectors[0]...)
	for _, selector := range selectors[1:] {
		args = append(args, "("+strings.Join(selector, " ")+")")
	}
	return args
}

func (r Rules) has(rule string) bool { return slices.Contains(r.selectors()[0], rule) }

// IsEnabled reports whether the user exists and is on.
func (r Rules) IsEnabled() bool { return r.has("on") }

// IsOpen reports whether anyone can authenticate as the user.
func (r Rules) IsOpen() bool { return r.IsEnabled() && r.has("nopass") }

// Hashes returns the user's passwords as rules of the form #HASH.
func (r Rules) Hashes() []string {
	return slices.DeleteFunc(r.selectors()[0], func(rule string) bool { return rule[0] != '#' })
}

// HashRule returns the rule that adds a password to a user without revealing it: "#" and its SHA-256 hash.
func HashRule(password string) string { return fmt.Sprintf("#%x", sha256.Sum256([]byte(password))) }

var hashPattern = regexp.MustCompile(`[0-9a-f]{64}`)

// Redact removes password hashes from an error reply, and the arguments that Redis quotes for an unknown
// command.
func Redact(reply string) string {
	reply, _, _ = strings.Cut(reply, ", with args")
	return hashPattern.ReplaceAllString(reply, mask)
}

var (
	adminCategories       = []string{"@admin", "@slow", "@dangerous"}
	clientAdminCategories = []string{"@admin", "@slow", "@dangerous", "@connection"}
)

// categories has the ACL categories of the commands that [Rules.Allows] knows.
var categories = map[string][]string{
	"ping": {"@fast", "@connection"}, "info": {"@slow", "@dangerous"},
	"replicaof": adminCategories, "slaveof": adminCategories, "psync": adminCategories, "replconf": adminCategories,
	"acl|list": adminCategories, "acl|setuser": adminCategories, "acl|deluser": adminCategories,
	"acl|save": adminCategories, "config|get": adminCategories, "client|setname": {"@slow", "@connection"},
	"client|list": clientAdminCategories, "client|kill": clientAdminCategories,
}

// Allows reports whether the user may run a command without keys, such as "psync" or "acl|list". It knows
// the categories of only those commands that replication and the nodes cannot do without.
func (r Rules) Allows(command string) bool {
	parent, _, _ := strings.Cut(command, "|")
	names := append([]string{"@all", command, parent}, categories[command]...)
	return slices.ContainsFunc(r.selectors(), func(rules []string) (allowed bool) {
		for _, rule := range rules {
			if isCommandRule(rule) && slices.Contains(names, rule[1:]) {
				allowed = rule[0] == '+'
			}
		}
		return allowed
	})
}

// Login is a user name with the hash of a password.
type Login struct {
	User string
	hash Rules
}

// NewLogin returns the login of a client with the given credentials. A client without a password does not
// authenticate, and so is the default user.
func NewLogin(user, password string) Login {
	if password == "" {
		return Login{User: DefaultUser}
	}
	return Login{cmp.Or(user, DefaultUser), Rules(HashRule(password))}
}

// Accepts reports whether a user with these rules accepts the password of a login.
func (r Rules) Accepts(l Login) bool {
	return r.IsOpen() || r.IsEnabled() && l.hash != "" && r.has(string(l.hash))
}

// AllowsReplication reports whether a replica with the login could resync from a master on which its user
// has these rules.
func (r Rules) AllowsReplication(l Login) bool {
	return r.Accepts(l) && r.Allows("psync") && r.Allows("replconf") // REPLCONF carries the acknowledgements.
}
