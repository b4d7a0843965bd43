// Package acl implements Redis's ACL rules as they apply to a Sentinel: users with passwords,
// commands, categories and channels.
package acl

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// DefaultUser is the user of connections that have not authenticated.
const DefaultUser = "default"

// User is an ACL user with its passwords and permissions. It is immutable: [User.With] returns a
// modified copy.
type User struct {
	Name string
	// On is true if the user may authenticate. NoPass accepts any password, and lets connections
	// act as the default user without authenticating.
	On, NoPass bool
	// hashes are the hex-encoded SHA-256 hashes of the passwords.
	hashes []string
	// rules are the command rules as they are displayed, and allowed is the resulting set of
	// commands.
	rules   []string
	allowed map[string]bool
	// keys are displayed but never enforced, because no Sentinel command takes a key.
	keys, channels []string
	sanitize       string
}

// New returns a disabled user with no permissions.
func New(name string) User { return User{Name: name, rules: []string{"-@all"}} }

// Open returns the default user of an unconfigured Sentinel, which has no password and all
// permissions.
func Open() User { return openUser }

// openUser is built once, because it is needed for every command.
var openUser = func() User {
	u, err := New(DefaultUser).With("on", "nopass", "~*", "&*", "+@all")
	if err != nil {
		panic(err)
	}
	return u
}()

// The errors for invalid rules, most of them in Redis's wording.
var (
	errSyntax         = errors.New("Syntax error")
	errUnknown        = errors.New("Unknown command or category name in ACL")
	errNoSuchPassword = errors.New("The password you are trying to remove from the user does not exist")
	errHash           = errors.New(
		"The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters",
	)
	errKeys = errors.New(
		"Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns",
	)
	errChannels = errors.New(
		"Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels",
	)
	errSelector = errors.New("selectors are not supported because Sentinel commands have no keys")
)

// RuleError is an invalid rule. If the rule starts with a password or hash prefix (>, <, # or !),
// the rest of Rule is masked.
type RuleError struct {
	Rule string
	Err  error
}

// Error returns the same text as Redis.
func (e *RuleError) Error() string {
	return fmt.Sprintf("Error in ACL SETUSER modifier '%s': %v", e.Rule, e.Err)
}

// Unwrap returns the reason why the rule is invalid.
func (e *RuleError) Unwrap() error { return e.Err }

// With returns a copy of the user with the rules applied in order. If any rule is invalid, it
// returns the zero User and a [RuleError].
func (u User) With(rules ...string) (User, error) {
	u.hashes, u.rules, u.keys, u.channels = slices.Clone(u.hashes), slices.Clone(u.rules), slices.Clone(u.keys),
		slices.Clone(u.channels)
	for _, rule := range rules {
		if err := u.apply(rule); err != nil {
			if strings.IndexAny(rule, "><#!") == 0 { // A malformed hash may really be a password.
				rule = rule[:1] + "***"
			}
			return User{}, &RuleError{rule, err}
		}
	}
	u.allowed = allowedBy(u.rules)
	return u, nil
}

// apply applies one ACL rule to u in place. The caller must recompute u.allowed afterwards.
func (u *User) apply(rule string) error {
	switch word := strings.ToLower(rule); word {
	case "on":
		u.On = true
	case "off":
		u.On = false
	case "nopass":
		u.NoPass, u.hashes = true, nil
	case "resetpass":
		u.NoPass, u.hashes = false, nil
	case "allkeys":
		u.keys = []string{"~*"}
	case "resetkeys":
		u.keys = nil
	case "allchannels":
		u.channels = []string{"*"}
	case "resetchannels":
		u.channels = nil
	case "allcommands", "+@all":
		u.rules = []string{"+@all"}
	case "nocommands", "-@all":
		u.rules = []string{"-@all"}
	case "sanitize-payload", "skip-sanitize-payload":
		u.sanitize = word
	case "clearselectors", "alldbs", "resetdbs", "+@array", "-@array":
		// These have no effect, because no Sentinel command uses a database or is in that category.
	case "reset":
		*u = New(u.Name)
		u.sanitize = "sanitize-payload"
	case "":
		return errSyntax
	default:
		return u.applyValue(rule)
	}
	return nil
}

// applyValue applies a rule that consists of a prefix and a value, such as >password or +command.
// The rule must not be empty. A db= rule is accepted without effect, and a selector is an error.
func (u *User) applyValue(rule string) error {
	value := rule[1:]
	if databases, is := strings.CutPrefix(strings.ToLower(rule), "db="); is && databases != "" &&
		strings.Trim(databases, "0123456789,") == "" {
		return nil
	}
	if strings.IndexAny(rule, "~%&") == 0 && hasSpaceOrNUL(value) {
		// In an ACL file, whitespace would split the pattern into several rules or start another
		// user.
		return errSyntax
	}
	switch rule[0] {
	case '>':
		u.addHash(Hash(value))
	case '<':
		return u.removeHash(Hash(value))
	case '#', '!':
		if len(value) != 2*sha256.Size || strings.Trim(value, "0123456789abcdef") != "" {
			return errHash
		}
		if rule[0] == '!' {
			return u.removeHash(value)
		}
		u.addHash(value)
	case '~', '%':
		if rule[0] == '%' && !strings.Contains(value, "~") {
			return errSyntax
		}
		if slices.Contains(u.keys, "~*") && rule != "~*" {
			return errKeys
		}
		u.keys = appendUnique(u.keys, rule)
	case '&':
		if slices.Contains(u.channels, "*") && value != "*" {
			return errChannels
		}
		if value == "*" {
			u.channels = nil
		}
		u.channels = appendUnique(u.channels, value)
	case '+', '-':
		return u.addRule(rule[:1], strings.ToLower(value))
	case '(':
		return errSelector
	default:
		return errSyntax
	}
	return nil
}

// appendUnique appends s unless list already contains it, so that a repeated ACL rule adds no
// duplicate. Like append, it may write to the backing array of list.
func appendUnique(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

func (u *User) addHash(h string) { u.hashes, u.NoPass = appendUnique(u.hashes, h), false }

// removeHash removes a password hash in place. It is an error if the user does not have the hash.
func (u *User) removeHash(h string) error {
	i := slices.Index(u.hashes, h)
	if i < 0 {
		return errNoSuchPassword
	}
	u.hashes = slices.Delete(u.hashes, i, i+1)
	return nil
}

// addRule appends a command rule and removes the earlier rules that it overrides.
func (u *User) addRule(sign, name string) error {
	if category, is := strings.CutPrefix(name, "@"); is {
		if !slices.Contains(categories, category) {
			return errUnknown
		}
	} else if CategoriesOf(name) == nil {
		return errUnknown
	}
	u.rules = append(slices.DeleteFunc(u.rules, func(old string) bool {
		return old[1:] == name || strings.HasPrefix(old[1:], name+"|")
	}), sign+name)
	return nil
}

// allowedBy evaluates the rules in order, and maps full command names to whether they are allowed.
func allowedBy(rules []string) map[string]bool {
	allowed := map[string]bool{}
	for _, rule := range rules {
		name := rule[1:]
		category, isCategory := strings.CutPrefix(name, "@")
		for _, c := range commands {
			hit := name == "@all" || c.name == name || strings.HasPrefix(c.name, name+"|")
			if isCategory {
				hit = hit || slices.Contains(c.categories, category)
			}
			if hit {
				allowed[c.name] = rule[0] == '+'
			}
		}
	}
	return allowed
}

// Hash returns the hex-encoded SHA-256 hash under which a password is stored.
func Hash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// AcceptsPassword reports whether the user may authenticate with the password. A disabled user
// accepts no password, and an enabled nopass user accepts any. Hashes are compared in constant
// time.
func (u User) AcceptsPassword(password string) bool { return u.AcceptsHash(Hash(password)) }

// AcceptsHash is like [User.AcceptsPassword], but takes the password's [Hash].
func (u User) AcceptsHash(hash string) bool {
	right := 0
	for _, h := range u.hashes {
		right |= subtle.ConstantTimeCompare([]byte(h), []byte(hash))
	}
	return u.On && (u.NoPass || right == 1)
}

// Open reports whether the user is enabled and needs no password.
func (u User) Open() bool { return u.On && u.NoPass }

// alwaysAllowed lists the commands that authenticate or end a session. No rule can deny them.
var alwaysAllowed = []string{"auth", "hello", "quit", "reset"}

// May reports whether the user may run a command, given its full name in lower case, such as
// sentinel|set. It does not check that the user is enabled.
func (u User) May(command string) bool {
	return u.allowed[command] || slices.Contains(alwaysAllowed, command)
}

// MaySubscribe reports whether the user's channel rules allow a channel. If pattern is true,
// channel is a pattern, which must equal an allowed pattern exactly unless all channels are
// allowed. match implements Redis's glob matching.
func (u User) MaySubscribe(channel string, pattern bool, match func(pattern, s string) bool) bool {
	return slices.ContainsFunc(u.channels, func(allowed string) bool {
		return allowed == "*" || allowed == channel || !pattern && match(allowed, channel)
	})
}

// Flags returns the flags that ACL GETUSER shows.
func (u User) Flags() []string {
	flags := []string{map[bool]string{true: "on", false: "off"}[u.On]}
	if u.NoPass {
		flags = append(flags, "nopass")
	}
	if u.sanitize != "" {
		flags = append(flags, u.sanitize)
	}
	return flags
}

// Hashes returns the password hashes.
func (u User) Hashes() []string { return slices.Clone(u.hashes) }

// Commands returns the command rules, separated by spaces.
func (u User) Commands() string { return strings.Join(u.rules, " ") }

// Keys returns the key patterns with their prefixes, separated by spaces.
func (u User) Keys() string { return strings.Join(u.keys, " ") }

// Channels returns the user's Pub/Sub channel rules in ACL syntax, for example "&a &b*". It returns
// "" if no channel is allowed.
func (u User) Channels() string {
	var out []string
	for _, c := range u.channels {
		out = append(out, "&"+c)
	}
	return strings.Join(out, " ")
}

// String returns the user as a line of an ACL file. Passwords appear only as hashes.
func (u User) String() string {
	words := append([]string{"user", u.Name}, u.Flags()...)
	for _, h := range u.hashes {
		words = append(words, "#"+h)
	}
	words = append(words, u.keys...)
	if !slices.Contains(u.channels, "*") {
		words = append(words, "resetchannels")
	}
	if len(u.channels) > 0 {
		words = append(words, u.Channels())
	}
	return strings.Join(append(words, u.Commands()), " ")
}

// hasSpaceOrNUL reports whether s contains whitespace or a NUL byte, and so would not be one word
// in an ACL file.
func hasSpaceOrNUL(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return r == 0 || unicode.IsSpace(r) })
}

// CheckName returns an error if a user name is empty or contains whitespace or a NUL byte.
func CheckName(name string) error {
	if name == "" || hasSpaceOrNUL(name) {
		return errors.New("Usernames can't contain spaces or null characters")
	}
	return nil
}
