package main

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

	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites/replay"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// player is one run of lost-writes replay.
type player struct {
	*app
	path, name, missing string
	limit, database     int
	yes, dryRun         bool
	redis               redisLogin

	server  *replay.Server
	journal *lostwrites.Journal
	plan    *replay.Plan
	// out is the outcome as JSON. Left counts the writes of the file that were never played.
	out struct {
		Keys   []map[string]string `json:"keys"`
		Played int                 `json:"played"`
		Left   int                 `json:"left"`
	}
}

func (a *app) playCmd() *cobra.Command {
	p := &player{app: a}
	cmd := &cobra.Command{
		Use:     "replay FILE [KEY...]",
		Aliases: []string{"play"},
		Short:   "Replay the lost writes in a file on the current master",
		Long: `Replay the writes in FILE on the current master. To replay only some keys, list them after FILE. The
command first shows each key's current value and its value after the replay, and then asks for
confirmation.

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

  # Replay one key without prompting, even if it is missing on the master
  sentinelctl lost-writes replay mymaster-7-10.0.0.1-6379-451634.resp cart:42 --yes --missing play`,
		Args: args(1, -1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains([]string{"ask", "play", "skip"}, p.missing) {
				return usagef("--missing %q: must be ask, play or skip", p.missing)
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
	f.StringVar(&p.name, "master", "", "replay on the master `NAME`; needed only if the file name does not identify the master")
	f.IntVar(&p.limit, "limit", 100, "maximum number of keys in the preview, counted separately for existing and missing keys; 0 = all")
	f.IntVar(&p.database, "database", -1, "Redis database for the writes before the first SELECT in the file; needed if \"sentinelctl history\" reports the database as unknown (-1 = use the number in the file)")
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
	missing, err := p.preview(ctx)
	if err != nil {
		return redisError(err)
	}
	if p.dryRun {
		return p.printLines(p.out, "dry run: nothing was replayed")
	}
	if err := p.agree(missing); err != nil {
		return err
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

// choose leaves in the plan the keys that are named, as they are or as they are printed; all where none is.
func (p *player) choose(names []string) error {
	if len(names) == 0 {
		if len(p.plan.Keyless) > 0 {
			p.say("skipping commands for which Redis reports no key: %s", text.Few(named(p.plan.Keyless), "; "))
		}
		return nil
	}
	found := map[string]bool{}
	for _, name := range names {
		found[name] = false
	}
	others := slices.DeleteFunc(slices.Clone(p.plan.Keys), func(k replay.Key) (chosen bool) {
		for _, name := range []string{k.Name, k.String()} {
			if _, is := found[name]; is {
				found[name], chosen = true, true
			}
		}
		return chosen
	})
	if unknown := slices.DeleteFunc(names, func(name string) bool { return found[name] }); len(unknown) > 0 {
		return usagef("the file has no writes left to replay for %s; nothing was changed", text.Few(unknown, ", "))
	}
	if also := p.plan.Skip(others); len(also) > 0 {
		return usagef("%s can be replayed only together with other keys that the same command uses; nothing was changed. List those keys too; see sentinelctl lost-writes show %s", text.Few(named(also), ", "), text.Args(p.path))
	}
	return nil
}

// preview shows the keys, and returns those that the master lacks.
func (p *player) preview(ctx context.Context) ([]replay.Key, error) {
	present, missing, err := p.server.Has(ctx, p.plan.Keys)
	if err != nil {
		return nil, err
	}
	for _, keys := range [][]replay.Key{present, missing} {
		shown := min(len(keys), cmp.Or(p.limit, len(keys)))
		for _, k := range keys[:shown] {
			now, then, err := p.server.Preview(ctx, p.plan, k)
			if err != nil {
				return nil, err
			}
			if p.set.json() {
				p.out.Keys = append(p.out.Keys, map[string]string{"key": k.String(), "now": now, "would_be": then})
			} else if err := p.printLines(nil, k.String(), "  now       "+now, "  would be  "+then); err != nil {
				return nil, err
			}
		}
		if shown < len(keys) {
			p.say("and %d more; use --limit 0 to show all keys", len(keys)-shown)
		}
	}
	return missing, nil
}

// agree asks about the missing keys, and then about all that is left in the plan.
func (p *player) agree(missing []replay.Key) (err error) {
	wanted := p.missing == "play"
	if len(missing) > 0 && p.missing == "ask" {
		what := fmt.Sprintf("master %s is missing %s: %s. A missing key is either new or was deleted since the failover", p.name, text.Count(len(missing), "key"), text.Few(named(missing), ", "))
		if p.yes || !p.isTerminal(p.stdin) {
			return usagef("%s; nothing was changed. Specify --yes together with --missing play or --missing skip", what)
		}
		p.say("%s", what)
		if wanted, err = terminal.Ask(p.stdin, p.stderr, "Replay the missing keys too?"); err != nil {
			return err
		}
	}
	if !wanted {
		if also := p.plan.Skip(missing); len(also) > 0 {
			p.say("also skipping keys that share a command with a missing key: %s", text.Few(named(also), ", "))
		}
	}
	if len(p.plan.Keys) == 0 {
		return nil
	}
	return p.confirm(p.yes, "write %s on %s, the master of %s, overwriting any current values", text.Count(len(p.plan.Keys), "key"), p.server.Addr, p.name)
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
	played, refusals, err := server.Play(ctx, p.plan, p.journal)
	p.out.Played, p.out.Left = played, p.out.Left-played
	line := fmt.Sprintf("replayed %s on %s", text.Count(played, "write"), server.Addr)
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
	if len(refusals) > 0 {
		err = errors.Join(err, fmt.Errorf("%s rejected %s", server.Addr, text.Few(refusals, "; ")))
	}
	return cmp.Or(redisError(err), p.printLines(p.out, line))
}
