// Package acl decides who may do what, by Redis's rules for a Sentinel: users with passwords, commands, categories and channels.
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

// DefaultUser is whom a connection belongs to that has not logged in.
const DefaultUser = "default"

// User is somebody who may log in, and what is allowed then. It is immutable: [User.With] gives another one.
type User struct {
	Name string
	// On: the user may log in. NoPass: with any password, and the default user without.
	On, NoPass bool
	// hashes are the passwords' SHA-256, in hexadecimal digits.
	hashes []string
	// rules are those about commands, as they are told; allowed is what they come to.
	rules   []string
	allowed map[string]bool
	// keys are told and decide nothing: no command of a Sentinel has one.
	keys, channels []string
	sanitize       string
}

// New is a user without any right, who may not log in.
func New(name string) User { return User{Name: name, rules: []string{"-@all"}} }

// Open is the default user of a Sentinel without a configuration: everybody may do everything.
func Open() User { return open }

// open is made once: it is asked for at every command.
var open = func() User {
	u, err := New(DefaultUser).With("on", "nopass", "~*", "&*", "+@all")
	if err != nil {
		panic(err)
	}
	return u
}()

// Reasons why a rule is refused, in Redis's words.
var (
	errSyntax   = errors.New("Syntax error")
	errUnknown  = errors.New("Unknown command or category name in ACL")
	errNoSuch   = errors.New("The password you are trying to remove from the user does not exist")
	errHash     = errors.New("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	errKeys     = errors.New("Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' to start with an empty list of patterns")
	errChannels = errors.New("Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try 'resetchannels' to start with an empty list of channels")
	errSelector = errors.New("selectors are not supported because Sentinel commands have no keys")
)

// RuleError is a rule that was refused. It never shows a password.
type RuleError struct {
	Rule string
	Err  error
}

// Error is Redis's text.
func (e *RuleError) Error() string {
	return fmt.Sprintf("Error in ACL SETUSER modifier '%s': %v", e.Rule, e.Err)
}

// Unwrap gives the reason.
func (e *RuleError) Unwrap() error { return e.Err }

// With applies rules in their order, all or none.
func (u User) With(rules ...string) (User, error) {
	u.hashes, u.rules, u.keys, u.channels = slices.Clone(u.hashes), slices.Clone(u.rules), slices.Clone(u.keys), slices.Clone(u.channels)
	for _, rule := range rules {
		if err := u.apply(rule); err != nil {
			if strings.IndexAny(rule, "><#!") == 0 { // what stands for a hash may be a password
				rule = rule[:1] + "***"
			}
			return User{}, &RuleError{rule, err}
		}
	}
	u.allowed = allowedBy(u.rules)
	return u, nil
}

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
	case "clearselectors", "alldbs", "resetdbs", "+@array", "-@array": // no command of a Sentinel has a database, nor is of that category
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

// applyValue takes a rule that begins with its kind.
func (u *User) applyValue(rule string) error {
	value := rule[1:]
	if databases, is := strings.CutPrefix(strings.ToLower(rule), "db="); is && databases != "" && strings.Trim(databases, "0123456789,") == "" {
		return nil
	}
	if strings.IndexAny(rule, "~%&") == 0 && spaced(value) {
		return errSyntax // in a line of a file it would be several rules, or another user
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
		u.keys = addTo(u.keys, rule)
	case '&':
		if slices.Contains(u.channels, "*") && value != "*" {
			return errChannels
		}
		if value == "*" {
			u.channels = nil
		}
		u.channels = addTo(u.channels, value)
	case '+', '-':
		return u.addRule(rule[:1], strings.ToLower(value))
	case '(':
		return errSelector
	default:
		return errSyntax
	}
	return nil
}

func addTo(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

func (u *User) addHash(h string) { u.hashes, u.NoPass = addTo(u.hashes, h), false }

func (u *User) removeHash(h string) error {
	i := slices.Index(u.hashes, h)
	if i < 0 {
		return errNoSuch
	}
	u.hashes = slices.Delete(u.hashes, i, i+1)
	return nil
}

// addRule notes a rule about commands in the place of those that it overrules.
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

// allowedBy are the commands that rules allow, by their full names.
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

// Hash is how a password is kept.
func Hash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// Admits tells whether the user may log in with a password. It takes as long for any.
func (u User) Admits(password string) bool {
	got, right := Hash(password), 0
	for _, h := range u.hashes {
		right |= subtle.ConstantTimeCompare([]byte(h), []byte(got))
	}
	return u.On && (u.NoPass || right == 1)
}

// Open tells whether whoever comes is this user without a password.
func (u User) Open() bool { return u.On && u.NoPass }

// always are the commands by which somebody logs in or leaves; nobody can be denied them.
var always = []string{"auth", "hello", "quit", "reset"}

// May tells whether the user may run a command, by its full name, such as sentinel|set.
func (u User) May(command string) bool { return u.allowed[command] || slices.Contains(always, command) }

// MayHear tells whether the user may subscribe to a channel or, exactly, to a pattern. match is Redis's glob.
func (u User) MayHear(channel string, pattern bool, match func(pattern, s string) bool) bool {
	return slices.ContainsFunc(u.channels, func(allowed string) bool {
		return allowed == "*" || allowed == channel || !pattern && match(allowed, channel)
	})
}

// Flags are those of ACL GETUSER.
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

// Hashes are the passwords as they are kept.
func (u User) Hashes() []string { return slices.Clone(u.hashes) }

// Commands are the rules about commands.
func (u User) Commands() string { return strings.Join(u.rules, " ") }

// Keys and Channels are the patterns, each with its sign.
func (u User) Keys() string { return strings.Join(u.keys, " ") }

// Channels are the patterns of channels, each with its sign.
func (u User) Channels() string {
	var out []string
	for _, c := range u.channels {
		out = append(out, "&"+c)
	}
	return strings.Join(out, " ")
}

// String is the user as a line of an ACL file, which holds no password that could be read.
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

// spaced tells of a name or pattern that would not be one word of a line.
func spaced(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return r == 0 || unicode.IsSpace(r) })
}

// CheckName refuses what is no name of a user.
func CheckName(name string) error {
	if name == "" || spaced(name) {
		return errors.New("Usernames can't contain spaces or null characters")
	}
	return nil
}
