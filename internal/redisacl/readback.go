package redisacl

import (
	"strings"
)

// Redis lists and saves a user without any quoting, so it cannot read every user back.

const quotes = `"'`

// WhyUnreadable returns why Redis would reject or change the user when it reads its listed form from ACL SETUSER, an
// aclfile or redis.conf. It returns "" if the user is safe, or does not exist.
func (u User) WhyUnreadable() string {
	switch reason := u.WhyUnreadableInACLFile(); {
	case reason != "" || u.Rules == "":
		return reason
	case u.Name == "":
		return "Redis cannot read an empty name back from redis.conf"
	case strings.ContainsAny(u.Name+string(u.Rules), quotes):
		return "Redis cannot read a quote in a name or a rule back from redis.conf"
	}
	return ""
}

// WhyUnreadableInACLFile is like [User.WhyUnreadable], but only for an aclfile.
func (u User) WhyUnreadableInACLFile() string {
	for i, selector := range u.Rules.selectors() {
		for n, rule := range selector {
			// Only the first argument of a command, as in +select|0, can contain white space. Patterns are
			// listed before commands. A continuation that looks like a command rule cannot be recognized.
			continuesArgument := n > 0 && selector[n-1][0] == '+' && strings.Contains(selector[n-1], "|") &&
				!isCommandRule(rule) && !isDatabaseOrRoleRule(rule)
			switch {
			case continuesArgument || strings.ContainsAny(rule, "\t\r\n"):
				return "Redis cannot read back white space in a rule"
			case n > 0 && selector[n-1] == "~*" && isKeyPattern(rule):
				// Redis lists %R~* and %W~* together as ~*, but keeps the patterns that were added after them.
				return "Redis cannot read back a key pattern that follows ~*"
			case i > 0 && strings.ContainsAny(rule, quotes):
				return "Redis cannot read back a quote in a selector"
			case i > 0 && n < len(selector)-1 && strings.HasSuffix(rule, ")"):
				return "Redis cannot read back a selector in which a rule ends with a parenthesis"
			}
		}
	}
	return ""
}

// isDatabaseOrRoleRule recognizes the rules that Valkey has added, such as alldbs and db=0.
func isDatabaseOrRoleRule(rule string) bool {
	return rule == "alldbs" || rule == "resetdbs" || strings.HasPrefix(rule, "db=") || strings.Contains(rule, "role")
}
