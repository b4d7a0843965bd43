package redisacl

import (
	"slices"
	"strings"
)

// isCommandRule reports whether a rule allows or denies a command or a category.
func isCommandRule(rule string) bool { return rule[0] == '+' || rule[0] == '-' }

func isCategoryRule(rule string) bool { return isCommandRule(rule) && strings.HasPrefix(rule[1:], "@") }

func isKeyPattern(rule string) bool { return rule[0] == '~' || rule[0] == '%' }

// isPattern reports whether a rule allows keys or channels.
func isPattern(rule string) bool { return isKeyPattern(rule) || rule[0] == '&' }

func filter(rules []string, keep func(string) bool) []string {
	return slices.DeleteFunc(slices.Clone(rules), func(rule string) bool { return !keep(rule) })
}

// fromSelectors is the inverse of [Rules.selectors].
func fromSelectors(selectors [][]string) Rules {
	parts := []string{strings.Join(selectors[0], " ")}
	for _, selector := range selectors[1:] {
		parts = append(parts, "("+strings.Join(selector, " ")+")")
	}
	return Rules(strings.Join(parts, " "))
}

// UsesCategories reports whether the user has a rule for a category other than @all.
func (r Rules) UsesCategories() bool {
	return slices.ContainsFunc(slices.Concat(r.selectors()...), func(rule string) bool {
		return isCategoryRule(rule) && rule[1:] != "@all"
	})
}

// HasCommandsOf reports whether two users have the same command rules, selector by selector.
func (r Rules) HasCommandsOf(other Rules) bool {
	commands := func(selector []string) string {
		_, normalized := Rules(strings.Join(filter(selector, isCommandRule), " ")).Normalize(true)
		return normalized
	}
	return slices.EqualFunc(r.selectors(), other.selectors(), func(a, b []string) bool {
		return commands(a) == commands(b)
	})
}

// WithCommandsOf returns r with the command rules of other, or r itself if they are the same or a user does not
// exist. A selector takes the command rules only from a selector with the same position and patterns.
func (r Rules) WithCommandsOf(other Rules) Rules {
	if r == "" || other == "" {
		return r
	}
	merged, others := r.selectors(), other.selectors()
	for i := range min(len(merged), len(others)) {
		if i == 0 || slices.Equal(filter(merged[i], isPattern), filter(others[i], isPattern)) {
			merged[i] = append(slices.DeleteFunc(merged[i], isCommandRule), filter(others[i], isCommandRule)...)
		}
	}
	if rules := fromSelectors(merged); !rules.HasCommandsOf(r) {
		return rules
	}
	return r
}
