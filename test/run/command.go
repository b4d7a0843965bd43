package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// command is a call of go test, split so that it can be repeated for one test.
type command struct {
	// env has the variables that change what the tests do, as NAME=VALUE.
	env      []string
	flags    []string
	packages []string
	// testArgs is empty or begins with -args.
	testArgs []string
}

var (
	assignment = regexp.MustCompile(`^[A-Z][A-Z0-9_]*=`)
	// setting matches the inherited variables that the tests read.
	setting = regexp.MustCompile(`^(TEST_\w+|E2E_\w+|SOAK)=.`)
)

func parseCommand(environ, args []string) command {
	var c command
	for _, v := range environ {
		if setting.MatchString(v) {
			c.env = append(c.env, v)
		}
	}
	for len(args) > 0 && assignment.MatchString(args[0]) {
		c.env, args = append(c.env, args[0]), args[1:]
	}
	if i := slices.Index(args, "-args"); i >= 0 {
		args, c.testArgs = args[:i], args[i:]
	}
	for _, arg := range args {
		if arg == "." || strings.HasPrefix(arg, "./") || strings.HasPrefix(arg, module) {
			c.packages = append(c.packages, arg)
		} else {
			c.flags = append(c.flags, arg)
		}
	}
	return c
}

// arguments returns the arguments of the go command. Results are never cached: the cache does not
// know the programs that tests start. go vet does not run, because make lint includes it.
func (c command) arguments() []string {
	return slices.Concat([]string{"test", "-json", "-count", "1", "-vet", "off"}, c.flags, c.packages, c.testArgs)
}

// rerun returns a shell command that runs one test again, or a whole package if test is empty.
func (c command) rerun(pkg, test string) string {
	flags := c.flags
	if test != "" {
		if i := slices.Index(flags, "-run"); i >= 0 {
			flags = slices.Concat(flags[:i], flags[min(i+2, len(flags)):])
		}
		flags = slices.Concat(flags,
			[]string{"-run", "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"})
	}
	var words []string
	for _, v := range c.env {
		name, value, _ := strings.Cut(v, "=")
		words = append(words, name+"="+text.Shell(value))
	}
	for _, word := range slices.Concat([]string{"go", "test", "-count", "1"}, flags, []string{pkg}, c.testArgs) {
		words = append(words, text.Shell(word))
	}
	return strings.Join(words, " ")
}
