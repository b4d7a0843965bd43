package redisacl

import (
	"slices"
)

// Reinstates reports whether replacing the rules in now with r puts back access that the user had earlier: the user
// itself, its enabled state, a password, or a pattern. Command rules count only if withCommands is set, because
// releases list them differently.
func (r Rules) Reinstates(earlier, now Rules, withCommands bool) bool {
	if r == "" || earlier == "" {
		return false
	}
	if now == "" {
		return true
	}
	next, had, has := r.ruleSet(), earlier.ruleSet(), now.ruleSet()
	for rule := range next {
		isPassword := rule == "nopass" || rule[0] == '#' && !has["nopass"]
		grants := rule == "on" || isPassword || isPattern(rule) || withCommands && rule[0] == '+'
		if grants && had[rule] && !has[rule] {
			return true
		}
	}
	for rule := range has {
		if withCommands && rule[0] == '-' && !had[rule] && !next[rule] {
			return true
		}
	}
	return false
}

func (r Rules) ruleSet() map[string]bool {
	set := map[string]bool{}
	for _, rule := range slices.Concat(r.selectors()...) {
		set[rule] = true
	}
	return set
}
