package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/internal/ctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// player is one run of lost-writes replay.
type player struct {
	*app
	path, name, missing string
	limit, database     int
	patterns            []string
	yes, dryRun         bool
	onlyMissing         bool
	redis               redisLogin

	server  *replay.Server
	journal *lostwrites.Journal
	plan    *replay.Plan
	// existing and absent are the selected keys, divided by whether the master had them at the preview.
	existing, absent []replay.Key
	// notes report skipped keys. They are printed after the preview, so that they do not scroll away.
	notes []string
	// out is the outcome as JSON. Left counts the writes of the file that were never played.
	out struct {
		Keys   []map[string]string `json:"keys"`
		Played int                 `json:"played"`
		Left   int                 `json:"left"`
		// Partial and Split are those of [replay.Result].
		Partial []string `json:"partial_keys,omitempty"`
		Split   []string `json:"split_transaction_keys,omitempty"`
	}
}

func (a *app) playCmd() *cobra.Command {
	p := &player{app: a}
	cmd := &cobra.Command{
		Use:     "replay FILE [KEY...]",
		Aliases: []string{"play"},
		Short:   "Replay the lost writes in a file on the current master",
		Long: `Replay the writes in FILE on the current master. The command first shows each key's current value
and its value after the replay. It then names the existing keys that it would overwrite, and asks
for confirmation.

To replay only some keys, list them after FILE or use --match. To avoid overwriting keys that exist
on the master, use --only-missing. Skipped writes stay in the file for a later run.

A key in FILE may not exist on the current master. Either the write that created the key was lost,
or the key was deleted after the failover. A replay could bring back a deleted key, so the command
asks about missing keys separately. In a script, pass --yes to confirm the replay. Also pass
--missing play to replay the missing keys, or --missing skip to skip them.

No write is replayed twice, so you can safely run the command again with other keys. Commands
without a key, such as FLUSHALL, are never replayed. When all writes have been replayed, the file is
renamed to FILE.done.`,
		Example: `  cd /var/lib/sentineld/lost-writes

  # Preview the changes
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp --dry-run

  # Restore the missing jobs, and keep the existing ones
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp --only-missing --match 'job:*'

  # Replay one key without prompting, even if it is missing on the master
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp cart:42 --yes --missing play`,
		Args: args(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{"ask", "play", "skip"}, p.missing) {
				return usagef("--missing %q: must be ask, play or skip", p.missing)
			}
			if p.onlyMissing {
				if cmd.Flags().Changed("missing") && p.missing != "play" {
					return usagef("--only-missing replays the missing keys, so it cannot be used with --missing %s", p.missing)
				}
				p.missing = "play"
			}
			if p.limit < 0 || p.database < -1 {
				return usagef("--limit and --database must be 0 or greater")
			}
			p.path, p.out.Keys = args[0], []map[string]string{}
			return p.run(cmd.Context(), args[1:])
		},
	}
	f := cmd.Flags()
	f.StringVar(&p.missing, "missing", "ask", "`ACTION` for keys that are missing on the master: ask, play (replay them) or skip")
	f.BoolVar(&p.onlyMissing, "only-missing", false, "replay only the keys that are missing on the master")
	f.StringArrayVar(&p.patterns, "match", nil, "replay only the keys that match a glob `PATTERN`, as in SCAN; repeatable")
	f.StringVar(&p.name, "master", "", "replay on the master `NAME`; needed only if the file name does not identify the master")
	f.IntVar(&p.limit, "limit", 100, "preview up to `N` existing and N missing keys; 0 = list all keys, also in warnings")
	f.IntVar(&p.database, "database", -1, "replay the first writes of the file in database `N`; needed if \"sentinelctl history\" reports their database as unknown (-1 = use the number in the file)")
	f.BoolVar(&p.dryRun, "dry-run", false, "preview the keys without replaying anything")
	yesFlag(cmd, &p.yes)
	p.redis.register(cmd)
	return cmd
}

func (p *player) run(ctx context.Context, keys []string) error {
	writes, err := lostwrites.Read(p.path, p.database)
	if err != nil {
		return onItsNode(err)
	}
	if p.journal, err = lostwrites.OpenJournal(p.path); err != nil {
		return onItsNode(err)
	}
	defer func() { _ = p.journal.Close() }()
	played := slices.DeleteFunc(slices.Clone(writes), func(w lostwrites.Write) bool { return !p.journal.Played(w) })
	writes = slices.DeleteFunc(writes, p.journal.Played)
	p.out.Left = len(writes)
	if p.name == "" {
		if p.name, err = p.owner(ctx); err != nil {
			return err
		}
	}
	if p.server, err = p.dial(ctx); err != nil {
		return err
	}
	defer p.server.Close()
	if p.plan, err = p.server.Plan(ctx, writes); err != nil {
		return redisError(err)
	}
	if err := p.choose(keys); err != nil {
		return err
	}
	if p.existing, p.absent, err = p.server.Has(ctx, p.plan.Keys); err != nil {
		return redisError(err)
	}
	if p.onlyMissing {
		if err := p.skipExisting(ctx, played); err != nil {
			return redisError(err)
		}
	}
	if err := p.preview(ctx); err != nil {
		return redisError(err)
	}
	if err := p.decideMissing(); err != nil {
		return err
	}
	p.warn()
	if err := p.agree(); err != nil {
		return err
	}
	if p.dryRun {
		return p.printLines(p.out, "dry run: nothing was replayed")
	}
	return p.play(ctx)
}

func (p *player) dial(ctx context.Context) (*replay.Server, error) {
	m, err := p.committed(ctx, p.name)
	if err != nil {
		return nil, err
	}
	return p.dialRedis(ctx, &p.redis, m, m.GetAddress(), "master")
}

// namesKeptFile reports whether the lost writes of a failover are in a file with the given base name, and whether the database of
// the first writes is unknown.
func namesKeptFile(f *sentinelv1.Failover, file string) (named, databaseUnknown bool) {
	if len(f.GetKeptFiles()) == 0 { // an older version recorded the failover
		return frozen.KeptWritesName(f.GetKeptWrites(), file), frozen.HasDatabaseUnknown(f.GetKeptWrites())
	}
	named = slices.ContainsFunc(f.GetKeptFiles(), func(path string) bool { return filepath.Base(path) == file })
	return named, f.GetKeptDatabaseUnknown()
}

// owner finds the master of the file: the one whose history names it, or else whose name and instance are in the file's name.
func (p *player) owner(ctx context.Context) (string, error) {
	file := filepath.Base(lostwrites.Written(p.path))
	history, err := p.linearizable().failovers(ctx, &sentinelv1.ListFailoversRequest{}, 0)
	if err != nil {
		return "", err
	}
	for _, f := range history.GetFailovers() {
		if named, databaseUnknown := namesKeptFile(f, file); named {
			if databaseUnknown && p.database < 0 {
				p.say("warning: the database of the first writes is unknown; if the preview shows them in the wrong database, specify --database N")
			}
			return f.GetMaster(), nil
		}
	}
	masters, err := p.present(ctx)
	if err != nil {
		return "", err
	}
	replaced := regexp.MustCompile(`[^\pL\pM\pN._-]`) // in the names of files
	for name, m := range masters {
		rest, is := strings.CutPrefix(file, replaced.ReplaceAllString(name, "_")+"-")
		_, rest, _ = strings.Cut(rest, "-") // the epoch
		for _, in := range m.GetInstances() {
			if at := in.GetAddress(); is && strings.HasPrefix(rest, fmt.Sprintf("%s-%d-", replaced.ReplaceAllString(at.GetHost(), "_"), at.GetPort())) {
				return name, nil
			}
		}
	}
	return "", usagef("cannot determine which master %s belongs to; specify --master NAME", file)
}

// note records a message about keys, unless there are none.
func (p *player) note(message string, keys []replay.Key) {
	if len(keys) > 0 {
		p.notes = append(p.notes, message+": "+p.list(named(keys), ", "))
	}
}

// list joins the items of a message. Unless --limit is 0, it shortens a long list.
func (p *player) list(items []string, separator string) string {
	all, few := strings.Join(items, separator), text.Few(items, separator)
	if p.limit == 0 || few == all {
		return all
	}
	return few + " (use --limit 0 to list all)"
}

// choose reduces the plan to the keys that match --match or are named, either literally or as they
// are printed. Without names and patterns, it keeps all keys.
func (p *player) choose(names []string) error {
	if len(names)+len(p.patterns) == 0 {
		if len(p.plan.Keyless) > 0 {
			p.notes = append(p.notes,
				"skipping commands for which Redis reports no key: "+p.list(named(p.plan.Keyless), "; "))
		}
		return nil
	}
	found, matched, isNamed := map[string]bool{}, map[string]bool{}, map[replay.Key]bool{}
	for _, name := range names {
		found[name] = false
	}
	others := slices.DeleteFunc(slices.Clone(p.plan.Keys), func(k replay.Key) (chosen bool) {
		for _, name := range []string{k.Name, k.String()} {
			if _, is := found[name]; is {
				found[name], isNamed[k], chosen = true, true, true
			}
		}
		for _, pattern := range p.patterns {
			if raftfsm.Glob(pattern, k.Name) {
				matched[pattern], chosen = true, true
			}
		}
		return chosen
	})
	unknown := slices.DeleteFunc(names, func(name string) bool { return found[name] })
	for _, pattern := range p.patterns {
		if !matched[pattern] {
			unknown = append(unknown, "--match "+text.Shell(pattern))
		}
	}
	if len(unknown) > 0 {
		return usagef("the file has no writes left to replay for %s; nothing was changed", text.Few(unknown, ", "))
	}
	also := p.plan.Skip(others)
	if slices.ContainsFunc(also, func(k replay.Key) bool { return isNamed[k] }) {
		return usagef("%s can be replayed only together with other keys that the same command uses; nothing was changed. List those keys too; see sentinelctl lost-writes show %s", text.Few(named(also), ", "), text.Args(p.path))
	}
	p.note("skipping keys that share a command with a key that does not match", also)
	return nil
}

// skipExisting removes the existing keys from the plan. played are the writes of earlier runs.
func (p *player) skipExisting(ctx context.Context, played []lostwrites.Write) error {
	earlier, err := p.server.Plan(ctx, played)
	if err != nil {
		return err
	}
	p.note("skipping "+text.Count(len(p.existing), "existing key"), p.existing)
	p.note("also skipping keys that share a command with an existing key", p.plan.Skip(p.existing))
	p.note("warning: an earlier run replayed only some writes to these keys. "+
		"To complete the keys, replay them without --only-missing", earlier.Among(p.existing))
	return nil
}

// preview shows the keys of the plan. Existing keys come last, so that they stay on the screen. JSON
// lists them first, as released versions do.
func (p *player) preview(ctx context.Context) error {
	lists := [][]replay.Key{p.plan.Among(p.absent), p.plan.Among(p.existing)}
	if p.set.json() {
		slices.Reverse(lists)
	}
	for _, keys := range lists {
		shown := min(len(keys), cmp.Or(p.limit, len(keys)))
		for _, k := range keys[:shown] {
			now, then, err := p.server.Preview(ctx, p.plan, k)
			if err != nil {
				return err
			}
			if p.set.json() {
				p.out.Keys = append(p.out.Keys, map[string]string{"key": k.String(), "now": now, "would_be": then})
			} else if err := p.printLines(nil, k.String(), "  now       "+now, "  would be  "+then); err != nil {
				return err
			}
		}
		if shown < len(keys) {
			p.say("and %d more; use --limit 0 to show all keys", len(keys)-shown)
		}
	}
	return nil
}

// decideMissing removes the missing keys from the plan, unless the operator wants them replayed.
func (p *player) decideMissing() (err error) {
	wanted := p.missing != "skip"
	if len(p.absent) > 0 && p.missing == "ask" && !p.dryRun {
		what := fmt.Sprintf("master %s is missing %s: %s. A missing key is either new or was deleted since the failover", p.name, text.Count(len(p.absent), "key"), text.Few(named(p.absent), ", "))
		if p.yes || !p.isTerminal(p.stdin) {
			return usagef("%s; nothing was changed. Specify --yes together with --missing play or --missing skip", what)
		}
		p.say("%s", what)
		if wanted, err = terminal.Ask(p.stdin, p.stderr, "Replay the missing keys too?"); err != nil {
			return err
		}
	}
	if !wanted {
		p.note("also skipping keys that share a command with a missing key", p.plan.Skip(p.absent))
	}
	return nil
}

// warn reports the skipped keys, and the writes whose effect may differ from that on the old master.
func (p *player) warn() {
	p.note("warning: some transactions will be replayed only in part, because these keys are skipped", p.plan.Split())
	p.note("warning: a later FLUSHDB or FLUSHALL deleted the writes to these keys. "+
		"The flush is not replayed, so the replay restores deleted data", p.plan.Flushed())
	for _, note := range p.notes {
		p.say("%s", note)
	}
	if commands := p.plan.Positional(p.existing); len(commands) > 0 {
		p.say("warning: these commands act on the elements that a key has now, "+
			"so they may remove or change other elements than on the old master: %s", p.list(commands, ", "))
	}
}

// agree asks for confirmation, and names the keys that will be overwritten. With --yes or --dry-run,
// it only prints the same summary.
func (p *player) agree() error {
	if len(p.plan.Keys) == 0 {
		return nil
	}
	what := fmt.Sprintf("write %s on %s, the master of %s, %s",
		text.Count(len(p.plan.Keys), "key"), p.server.Addr, p.name, overwriting(p.plan.Among(p.existing)))
	switch {
	case p.dryRun:
		p.say("a replay would %s", what)
	case p.yes:
		p.say("this will %s", what)
	default:
		return p.confirm(false, "%s", what)
	}
	return nil
}

// overwriting describes the existing keys that a replay writes to.
func overwriting(keys []replay.Key) string {
	const most = 20
	if len(keys) == 0 {
		return "overwriting no existing key"
	}
	list := strings.Join(named(keys[:min(len(keys), most)]), ", ")
	if len(keys) > most {
		list += fmt.Sprintf(" and %d more", len(keys)-most)
	}
	return fmt.Sprintf("overwriting %s: %s", text.Count(len(keys), "existing key"), list)
}

func (p *player) play(ctx context.Context) error {
	server, err := p.dial(ctx) // anew: the answers may have taken long
	if err != nil {
		return err
	}
	defer server.Close()
	if server.Addr != p.server.Addr {
		return &exitError{exitRefused, fmt.Errorf("the master of %s is now %s; nothing was changed. Run the command again", p.name, server.Addr)}
	}
	// The operator has agreed to overwrite only the keys in the question. --yes agrees to any key.
	guard := replay.Guard{RequireWatch: p.onlyMissing}
	if p.onlyMissing || !p.yes {
		guard.Missing = p.absent
	}
	result, err := server.Play(ctx, p.plan, p.journal, guard)
	if len(result.Appeared) > 0 {
		p.say("skipped keys that a client created after the preview, or that share a command with such a key: %s",
			text.Few(named(result.Appeared), ", "))
	}
	// These lists ignore --limit, because the run cannot be repeated to see the rest.
	p.out.Partial, p.out.Split = named(result.Partial), named(result.Split)
	if len(p.out.Partial) > 0 {
		p.say("warning: these keys were replayed only in part, because their remaining writes depend on a key "+
			"that a client created after the preview: %s. To preview the remaining writes, "+
			"run the command again with --dry-run and without --only-missing", strings.Join(p.out.Partial, ", "))
	}
	if len(p.out.Split) > 0 {
		p.say("warning: some transactions were replayed only in part, without their writes to these keys: %s",
			strings.Join(p.out.Split, ", "))
	}
	p.out.Played, p.out.Left = result.Played, p.out.Left-result.Played
	line := fmt.Sprintf("replayed %s on %s", text.Count(result.Played, "write"), server.Addr)
	switch {
	case errors.Is(err, replay.ErrUnknownOutcome):
		err = &exitError{exitUnknown, err}
	case err != nil:
	case p.out.Left > 0:
		line += fmt.Sprintf("; %d left. If you do not need the remaining writes, run: sentinelctl lost-writes done %s", p.out.Left, text.Args(p.path))
	case strings.HasSuffix(p.path, ".resp"):
		if p.path, err = lostwrites.Done(p.path); err == nil {
			line += "; the file is resolved and was renamed to " + p.path
			defer p.sayDeletions(p.path)
		}
	}
	if len(result.Refusals) > 0 {
		err = errors.Join(err, fmt.Errorf("%s rejected %s", server.Addr, text.Few(result.Refusals, "; ")))
	}
	return cmp.Or(redisError(err), p.printLines(p.out, line))
}
