package acl

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// maxUsers is the number of users that a node's files may define.
	maxUsers = 1000
	// maxErrors limits the errors that [Parse] lists, because every line of a wrong file has one.
	maxErrors = 20
)

var (
	errDuplicateUser = errors.New("Duplicate user found. A user can only be defined once in config files")
	errLine          = errors.New("expected lines of the form: user NAME rules")
	errTooManyUsers  = fmt.Errorf("the limit of %d users is exceeded", maxUsers)
)

// Builder collects the users of a file. The zero value has none.
type Builder struct{ byName map[string]User }

// Users returns the users so far.
func (b *Builder) Users() Users { return Users{maps.Clone(b.byName)} }

// Define adds a user. words are the name and the rules from a "user" line in a configuration or ACL file. It is an
// error if the user is already defined. After an error, the user is not added.
func (b *Builder) Define(words []string) error {
	if len(words) == 0 {
		return errLine
	}
	name := words[0]
	if err := CheckName(name); err != nil {
		return err
	}
	if _, twice := b.byName[name]; twice {
		return fmt.Errorf("user %s: %w", name, errDuplicateUser)
	}
	if len(b.byName) == maxUsers {
		return errTooManyUsers
	}
	u, err := New(name).With(words[1:]...)
	// Omit the rule: this error is logged, and the rule may be a password without its prefix.
	if rule, is := errors.AsType[*RuleError](err); is && errors.Is(err, errSyntax) {
		return fmt.Errorf("user %s: rule %d is not a valid ACL rule (a password must start with >)", name,
			slices.Index(words[1:], rule.Rule)+1)
	}
	if err != nil {
		return fmt.Errorf("user %s: %w", name, err)
	}
	if b.byName == nil {
		b.byName = map[string]User{}
	}
	b.byName[name] = u
	return nil
}

// Parse parses an ACL file, which has one line per user, and skips blank lines and # comments. If
// lines are invalid, the error lists the first of them, and the users from the valid lines are still
// returned.
func Parse(text string) (Users, error) {
	var users Builder
	var faults []error
	n, invalid := 0, 0
	for line := range strings.Lines(text) {
		n++
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		err := errLine
		if words[0] == "user" {
			err = users.Define(words[1:])
		}
		if err == nil {
			continue
		}
		if invalid++; invalid <= maxErrors {
			faults = append(faults, fmt.Errorf("line %d: %w", n, err))
		}
	}
	if invalid > maxErrors {
		faults = append(faults, fmt.Errorf("and %d more", invalid-maxErrors))
	}
	return users.Users(), errors.Join(faults...)
}
