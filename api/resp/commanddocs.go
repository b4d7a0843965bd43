package resp

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/acl"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

var commandCommands = map[string]command{
	"count":           {arity: 2, handler: (*Server).commandCount},
	"docs":            {arity: -2, handler: (*Server).commandDocs},
	"getkeys":         {arity: -4, handler: (*Server).commandGetKeys},
	"getkeysandflags": {arity: -4, handler: (*Server).commandGetKeys},
	"help":            {arity: 2, handler: helpHandler("command")},
	"info":            {arity: -2, handler: (*Server).commandInfo},
	"list":            {arity: -2, handler: (*Server).commandList},
}

// maxCommandNames limits the names in one COMMAND INFO or COMMAND DOCS request, because even a
// short name adds kilobytes to the reply.
const maxCommandNames = 1024

const errTooManyNames = errorReply("ERR too many command names: the limit is 1024")

// doc is what COMMAND returns about a command, besides its name and arity. Flags and tips use
// Redis's terms.
type doc struct {
	flags, tips              string
	since, group, complexity string
	summary                  string
	args                     []arg
	// deprecatedSince is the version that deprecated the command, and replacedBy is what to use
	// instead.
	deprecatedSince, replacedBy string
}

// arg describes an argument of a command. If it has parts, its kind determines whether they are
// alternatives or a sequence.
type arg struct {
	name, kind string
	// token is the keyword before the value. A pure-token argument has no value.
	token    string
	optional bool
	// multiple means that the argument may be repeated. With repeatToken, the token is repeated
	// too.
	multiple, repeatToken bool
	parts                 []arg
}

// The kinds of arguments.
const (
	kindString  = "string"
	kindInteger = "integer"
	kindPattern = "pattern"
	kindToken   = "pure-token"
	kindOneOf   = "oneof"
	kindBlock   = "block"
)

// catalogueEntry is a command that COMMAND lists, with its documentation and ACL categories.
type catalogueEntry struct {
	command
	doc
	categories []string
}

// catalogue holds the commands that COMMAND and ACL know, which are those of Redis Sentinel.
type catalogue struct {
	// all holds the commands and subcommands, sorted by full name.
	all []catalogueEntry
	// commands is the command table without the unlisted commands.
	commands map[string]command
	count    int
}

// newCatalogue joins the command table with each command's documentation and ACL categories, for
// COMMAND, HELP and ACL. It omits unlisted commands, although clients can run them.
func newCatalogue() catalogue {
	out := catalogue{commands: withoutUnlisted(commands)}
	out.count = len(out.commands)
	add := func(table map[string]command) {
		for _, cmd := range table {
			out.all = append(out.all, catalogueEntry{cmd, docs[cmd.name], acl.CategoriesOf(cmd.name)})
		}
	}
	add(out.commands)
	for _, cmd := range out.commands {
		add(cmd.subcommands)
	}
	slices.SortFunc(out.all, func(a, b catalogueEntry) int { return cmp.Compare(a.name, b.name) })
	return out
}

// withoutUnlisted returns a copy of table without the unlisted commands and subcommands.
func withoutUnlisted(table map[string]command) map[string]command {
	out := map[string]command{}
	for name, cmd := range table {
		if cmd.unlisted {
			continue
		}
		if cmd.subcommands != nil {
			cmd.subcommands = withoutUnlisted(cmd.subcommands)
		}
		out[name] = cmd
	}
	return out
}

// lookup finds a command by its full name, such as client|list, ignoring case.
func (t catalogue) lookup(name string) (catalogueEntry, bool) {
	i, known := slices.BinarySearchFunc(t.all, strings.ToLower(name), func(e catalogueEntry, name string) int {
		return cmp.Compare(e.name, name)
	})
	if !known {
		return catalogueEntry{}, false
	}
	return t.all[i], true
}

// subcommandsOf returns the subcommands of parent, sorted by name.
func (t catalogue) subcommandsOf(parent catalogueEntry) []catalogueEntry {
	var out []catalogueEntry
	for _, name := range slices.Sorted(maps.Keys(parent.subcommands)) {
		e, _ := t.lookup(parent.name + "|" + name)
		out = append(out, e)
	}
	return out
}

// topLevel returns all commands that are not subcommands.
func (t catalogue) topLevel() []catalogueEntry {
	return slices.DeleteFunc(slices.Clone(t.all), func(e catalogueEntry) bool { return strings.Contains(e.name, "|") })
}

func (s *Server) commandCount(context.Context, *conn, []string) reply {
	return integer(s.catalogue.count)
}

// commandAll handles COMMAND without a subcommand. It returns the COMMAND INFO entry of every
// listed top-level command, with the subcommands nested inside.
func (s *Server) commandAll(context.Context, *conn, []string) reply {
	out := array{}
	for _, e := range s.catalogue.topLevel() {
		out = append(out, s.catalogue.infoReply(e))
	}
	return out
}

// commandInfo handles COMMAND INFO. An unknown name yields a null. Without names, it describes all
// top-level commands.
func (s *Server) commandInfo(ctx context.Context, c *conn, args []string) reply {
	if len(args) > maxCommandNames {
		return errTooManyNames
	}
	if len(args) == 0 {
		return s.commandAll(ctx, c, nil)
	}
	out := array{}
	for _, name := range args {
		if e, known := s.catalogue.lookup(name); known {
			out = append(out, s.catalogue.infoReply(e))
		} else {
			out = append(out, null{})
		}
	}
	return out
}

// infoReply returns the COMMAND INFO entry of a command. No command has keys.
func (t catalogue) infoReply(e catalogueEntry) reply {
	// In RESP3, the subcommands are an array, but an empty set if there are none.
	var below reply = set{}
	if subs := t.subcommandsOf(e); len(subs) > 0 {
		all := array{}
		for _, sub := range subs {
			all = append(all, t.infoReply(sub))
		}
		below = all
	}
	categories, tips := set{}, set{}
	for _, name := range e.categories {
		categories = append(categories, simple("@"+name))
	}
	for tip := range strings.FieldsSeq(e.tips) {
		tips = append(tips, bulk(tip))
	}
	return array{
		bulk(e.name), integer(e.arity), flagSet(e.flags), integer(0), integer(0), integer(0), categories,
		tips,
		set{},
		below,
	}
}

// flagSet converts a space-separated list of flags into a set of simple strings.
func flagSet(list string) set {
	out := set{}
	for w := range strings.FieldsSeq(list) {
		out = append(out, simple(w))
	}
	return out
}

// commandList handles COMMAND LIST. It returns the names of the commands and subcommands,
// optionally filtered by ACL category or glob pattern. A module filter matches nothing.
func (s *Server) commandList(_ context.Context, _ *conn, args []string) reply {
	wanted := func(catalogueEntry) bool { return true }
	switch {
	case len(args) == 0:
	case len(args) != 3 || !strings.EqualFold(args[0], "filterby"):
		return errSyntax
	case strings.EqualFold(args[1], "module"):
		wanted = func(catalogueEntry) bool { return false }
	case strings.EqualFold(args[1], "aclcat"):
		wanted = func(e catalogueEntry) bool { return slices.Contains(e.categories, strings.ToLower(args[2])) }
	case strings.EqualFold(args[1], "pattern"):
		wanted = func(e catalogueEntry) bool { return raftfsm.Glob(strings.ToLower(args[2]), e.name) }
	default:
		return errSyntax
	}
	out := array{}
	for _, e := range s.catalogue.all {
		if wanted(e) {
			out = append(out, bulk(e.name))
		}
	}
	return out
}

// commandGetKeys always returns an error, because no command has key arguments.
func (s *Server) commandGetKeys(_ context.Context, _ *conn, args []string) reply {
	if _, known := findCommand(s.catalogue.commands, args[0]); !known {
		return errorReply("ERR Invalid command specified")
	}
	return errorReply("ERR The command has no key arguments")
}

// commandDocs handles COMMAND DOCS. It omits unknown names. Without names, it describes all
// top-level commands.
func (s *Server) commandDocs(_ context.Context, _ *conn, args []string) reply {
	if len(args) > maxCommandNames {
		return errTooManyNames
	}
	var listed []catalogueEntry
	for _, name := range args {
		if e, known := s.catalogue.lookup(name); known {
			listed = append(listed, e)
		}
	}
	if len(args) == 0 {
		listed = s.catalogue.topLevel()
	}
	out := mapping{}
	for _, e := range listed {
		out = append(out, bulk(e.name), s.catalogue.docsReply(e))
	}
	return out
}

// docsReply returns the COMMAND DOCS entry of a command, including its subcommands.
func (t catalogue) docsReply(e catalogueEntry) reply {
	out := mapping{bulk("summary"), bulk(e.summary), bulk("since"), bulk(e.since), bulk("group"), bulk(e.group)}
	if e.complexity != "" {
		out = append(out, bulk("complexity"), bulk(e.complexity))
	}
	if e.deprecatedSince != "" {
		out = append(out, bulk("doc_flags"), flagSet("deprecated"), bulk("deprecated_since"), bulk(e.deprecatedSince),
			bulk("replaced_by"), bulk(e.replacedBy))
	}
	if len(e.args) > 0 {
		out = append(out, bulk("arguments"), argumentsReply(e.args))
	}
	if below := t.subcommandsOf(e); len(below) > 0 {
		subs := mapping{}
		for _, sub := range below {
			subs = append(subs, bulk(sub.name), t.docsReply(sub))
		}
		out = append(out, bulk("subcommands"), subs)
	}
	return out
}

// argumentsReply returns the "arguments" field of a COMMAND DOCS entry.
func argumentsReply(args []arg) reply {
	out := array{}
	for _, a := range args {
		item := mapping{bulk("name"), bulk(a.name), bulk("type"), bulk(a.kind)}
		if a.token != "" {
			item = append(item, bulk("token"), bulk(a.token))
		}
		var flags []string
		for _, f := range []struct {
			on   bool
			name string
		}{{a.optional, "optional"}, {a.multiple, "multiple"}, {a.repeatToken, "multiple_token"}} {
			if f.on {
				flags = append(flags, f.name)
			}
		}
		if flags != nil {
			item = append(item, bulk("flags"), flagSet(strings.Join(flags, " ")))
		}
		if len(a.parts) > 0 {
			item = append(item, bulk("arguments"), argumentsReply(a.parts))
		}
		out = append(out, item)
	}
	return out
}

// helpHandler returns the handler for the HELP subcommand of the named command. It lists the
// subcommands with their arguments and summaries.
func helpHandler(name string) func(*Server, context.Context, *conn, []string) reply {
	return func(s *Server, _ context.Context, _ *conn, _ []string) reply {
		parent, _ := s.catalogue.lookup(name)
		out := array{simple(strings.ToUpper(name) + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")}
		add := func(head, summary string) { out = append(out, simple(head), simple("    "+summary)) }
		if parent.handler != nil {
			add("(no subcommand)", parent.summary)
		}
		for _, e := range s.catalogue.subcommandsOf(parent) {
			_, short, _ := strings.Cut(e.name, "|")
			if short != "help" && e.deprecatedSince == "" {
				add(strings.TrimSuffix(strings.ToUpper(short)+" "+usage(e.args), " "), e.summary)
			}
		}
		add("HELP", "Prints this help.")
		return out
	}
}

// usage returns the syntax of the arguments, as HELP prints it.
func usage(args []arg) string {
	var out []string
	for _, a := range args {
		out = append(out, a.usage())
	}
	return strings.Join(out, " ")
}

// usage returns the syntax of one argument, such as "[ID <id> [<id> ...]]".
func (a arg) usage() string {
	text := "<" + a.name + ">"
	switch a.kind {
	case kindToken:
		text = a.token
	case kindBlock:
		text = usage(a.parts)
	case kindOneOf:
		var ways []string
		for _, p := range a.parts {
			ways = append(ways, p.usage())
		}
		text = "(" + strings.Join(ways, "|") + ")"
	}
	if a.repeatToken {
		text = a.token + " " + text
	}
	if a.multiple {
		text += " [" + text + " ...]"
	}
	if a.token != "" && a.kind != kindToken && !a.repeatToken {
		text = a.token + " " + text
	}
	if a.optional {
		text = "[" + text + "]"
	}
	return text
}
