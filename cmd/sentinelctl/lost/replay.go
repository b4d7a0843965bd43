package lost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/frozen"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// ReplayOptions describe a replay.
type ReplayOptions struct {
	// Path is the lost-writes file.
	Path string
	// Master names the master to write to. If it is empty, the master is derived from the file
	// name.
	Master string
	// Missing is the action for keys that the master does not have: "ask", "play" or "skip".
	Missing string
	// OnlyMissing skips all keys that exist on the master.
	OnlyMissing bool
	// Patterns are globs that select keys.
	Patterns []string
	// Limit is the number of existing keys, and of missing keys, to preview. Zero means all.
	Limit int
	// Database overrides the database of the first writes in the file, unless it is -1.
	Database int
	// Yes skips the confirmation prompt, and DryRun stops after the preview.
	Yes, DryRun bool
}

// Replayer performs one run of "sentinelctl lost-writes replay".
type Replayer struct {
	ReplayOptions
	Cluster Cluster
	History History
	Redis   Redis
	Console *console.Console

	server  *replay.Server
	journal *lostwrites.Journal
	plan    *replay.Plan
	// existingKeys and missingKeys are the selected keys, divided by whether the master had them at
	// the preview.
	existingKeys, missingKeys []replay.Key
	// notes report skipped keys. They are printed after the preview, so that they do not scroll
	// away.
	notes []string
	// out is the JSON output. Left counts the writes in the file that have not been replayed.
	out struct {
		Keys   []previewJSON `json:"keys"`
		Played int           `json:"played"`
		Left   int           `json:"left"`
		// Partial and Split list the keys in the fields of the same names in [replay.Result].
		Partial []string `json:"partial_keys,omitempty"`
		Split   []string `json:"split_transaction_keys,omitempty"`
	}
}

// previewJSON is an entry of the field "keys". Now and WouldBe are descriptions for people.
type previewJSON struct {
	Key       string `json:"key"`
	KeyBase64 []byte `json:"key_base64"`
	Now       string `json:"now"`
	WouldBe   string `json:"would_be"`
}

// Run previews the pending writes in the file, asks for confirmation, and replays them. If keys or
// Patterns are given, it replays only the writes to those keys. If no writes are left, it renames
// the file to mark it as resolved. Even a dry run creates and locks the file's journal.
func (p *Replayer) Run(ctx context.Context, keys []string) error {
	p.out.Keys = []previewJSON{}
	writes, err := lostwrites.Read(p.Path, p.Database)
	if err != nil {
		return withFileHint(err)
	}
	if p.journal, err = lostwrites.OpenJournal(p.Path); err != nil {
		return withFileHint(err)
	}
	defer func() { _ = p.journal.Close() }()
	played := slices.DeleteFunc(slices.Clone(writes), func(w lostwrites.Write) bool { return !p.journal.Played(w) })
	writes = slices.DeleteFunc(writes, p.journal.Played)
	p.out.Left = len(writes)
	if err := p.checkHistory(ctx); err != nil {
		return err
	}
	if p.Master == "" {
		if p.Master, err = p.findMasterName(ctx); err != nil {
			return err
		}
	}
	if p.server, err = p.dialMaster(ctx); err != nil {
		return err
	}
	defer p.server.Close()
	if p.plan, err = p.server.Plan(ctx, writes); err != nil {
		return redislogin.WithLoginHint(err)
	}
	if err := p.selectKeys(keys); err != nil {
		return err
	}
	if p.existingKeys, p.missingKeys, err = p.server.PartitionByExistence(ctx, p.plan.Keys); err != nil {
		return redislogin.WithLoginHint(err)
	}
	if p.OnlyMissing {
		if err := p.skipExisting(ctx, played); err != nil {
			return redislogin.WithLoginHint(err)
		}
	}
	if err := p.preview(ctx); err != nil {
		return redislogin.WithLoginHint(err)
	}
	if err := p.decideMissing(); err != nil {
		return err
	}
	p.printWarnings()
	if err := p.confirm(); err != nil {
		return err
	}
	if p.DryRun {
		return p.Console.PrintLines(p.out, "dry run: nothing was replayed")
	}
	return p.replayWrites(ctx)
}

// dialMaster asks the leader for the current address of p.Master, and connects to it. The caller
// must close the connection.
func (p *Replayer) dialMaster(ctx context.Context) (*replay.Server, error) {
	m, err := p.Cluster.CommittedMaster(ctx, p.Master)
	if err != nil {
		return nil, err
	}
	return p.Redis.Dial(ctx, m, m.GetAddress(), "master")
}

// recordsFile reports whether a failover saved its lost writes in a file with the given base name,
// and whether the database of the first writes is unknown.
func recordsFile(f *sentinelv1.Failover, file string) (named, databaseUnknown bool) {
	if len(f.GetKeptFiles()) == 0 { // An older version recorded the failover.
		return frozen.KeptWritesName(f.GetKeptWrites(), file), frozen.HasDatabaseUnknown(f.GetKeptWrites())
	}
	named = slices.ContainsFunc(f.GetKeptFiles(), func(path string) bool {
		return filepath.Base(lostwrites.OriginalPath(path)) == file
	})
	return named, f.GetKeptDatabaseUnknown()
}

// fileName returns the name under which the leader has saved the file.
func (p *Replayer) fileName() string { return filepath.Base(lostwrites.OriginalPath(p.Path)) }

// checkHistory finds the failover that saved the file, and sets p.Master from it if that is empty. It refuses a replay
// that would apply writes twice, and warns if the database is unknown. It does nothing if no failover names the file.
func (p *Replayer) checkHistory(ctx context.Context) error {
	history, err := p.History.Failovers(ctx, &sentinelv1.ListFailoversRequest{}, 0)
	if err != nil {
		return err
	}
	for _, f := range history.GetFailovers() {
		named, databaseUnknown := recordsFile(f, p.fileName())
		if !named {
			continue
		}
		p.Master = cmp.Or(p.Master, f.GetMaster())
		if f.GetKeptWritesOnMaster() && p.Master == f.GetMaster() && !p.OnlyMissing {
			return exit.With(exit.Refused, fmt.Errorf(
				"master %s already has some or all of these writes, because an instance that had them was promoted "+
					"later. A replay would apply them twice; nothing was changed. To replay only the keys that the "+
					"master does not have, add --only-missing. To resolve the file without a replay, run: "+
					"sentinelctl lost-writes done %s", p.Master, text.Args(p.Path)))
		}
		if databaseUnknown && p.Database < 0 {
			p.Console.Noticef("warning: the database of the first writes is unknown; " +
				"if the preview shows them in the wrong database, specify --database N")
		}
		break
	}
	return nil
}

// findMasterName matches the file name against the names and instances of all masters. It returns a usage error if
// none matches.
func (p *Replayer) findMasterName(ctx context.Context) (string, error) {
	file := p.fileName()
	masters, err := p.Cluster.CommittedMasters(ctx)
	if err != nil {
		return "", err
	}
	// These characters are replaced in file names.
	replaced := regexp.MustCompile(`[^\pL\pM\pN._-]`)
	for name, m := range masters {
		rest, is := strings.CutPrefix(file, replaced.ReplaceAllString(name, "_")+"-")
		_, rest, _ = strings.Cut(rest, "-") // Skip the epoch.
		for _, in := range m.GetInstances() {
			if at := in.GetAddress(); is &&
				strings.HasPrefix(rest,
					fmt.Sprintf("%s-%d-", replaced.ReplaceAllString(at.GetHost(), "_"), at.GetPort())) {
				return name, nil
			}
		}
	}
	return "", exit.Usagef("cannot determine which master %s belongs to; specify --master NAME", file)
}

// addNote queues a message followed by the keys for [Replayer.printWarnings]. It does nothing if
// keys is empty.
func (p *Replayer) addNote(message string, keys []replay.Key) {
	if len(keys) > 0 {
		p.notes = append(p.notes, message+": "+p.formatList(shortNames(keys), ", "))
	}
}

// formatList joins the items of a message. Unless --limit is 0, it shortens a long list.
func (p *Replayer) formatList(items []string, separator string) string {
	all, few := strings.Join(items, separator), text.JoinFirstFew(items, separator)
	if p.Limit == 0 || few == all {
		return all
	}
	return few + " (use --limit 0 to list all)"
}

// selectKeys reduces the plan to the keys that match Patterns or are in names, either literally or
// in their printed form. Without names and patterns, it keeps all keys. It may overwrite the
// elements of names.
//
// It returns a usage error if a name or pattern matches nothing, or if a named key shares a command
// with a key that is not selected.
func (p *Replayer) selectKeys(names []string) error {
	if len(names)+len(p.Patterns) == 0 {
		if len(p.plan.Keyless) > 0 {
			p.notes = append(p.notes,
				"skipping commands for which Redis reports no key: "+p.formatList(toStrings(p.plan.Keyless), "; "))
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
		for _, pattern := range p.Patterns {
			if raftfsm.Glob(pattern, k.Name) {
				matched[pattern], chosen = true, true
			}
		}
		return chosen
	})
	unknown := slices.DeleteFunc(names, func(name string) bool { return found[name] })
	for _, pattern := range p.Patterns {
		if !matched[pattern] {
			unknown = append(unknown, "--match "+text.Shell(pattern))
		}
	}
	if len(unknown) > 0 {
		return exit.Usagef("the file has no writes left to replay for %s; nothing was changed",
			text.JoinFirstFew(unknown, ", "))
	}
	also := p.plan.Skip(others)
	if slices.ContainsFunc(also, func(k replay.Key) bool { return isNamed[k] }) {
		return exit.Usagef(
			"%s can be replayed only together with other keys that the same command uses; nothing was changed. List those keys too; see sentinelctl lost-writes show %s",
			text.JoinFirstFew(shortNames(also), ", "),
			text.Args(p.Path),
		)
	}
	p.addNote("skipping keys that share a command with a key that does not match", also)
	return nil
}

// skipExisting removes from the plan the keys that exist on the master, and the keys that share a
// command with them. played are the writes of earlier runs, and are used to warn about keys that
// stay incomplete.
func (p *Replayer) skipExisting(ctx context.Context, played []lostwrites.Write) error {
	earlier, err := p.server.Plan(ctx, played)
	if err != nil {
		return err
	}
	p.addNote("skipping "+text.Count(len(p.existingKeys), "existing key"), p.existingKeys)
	p.addNote("also skipping keys that share a command with an existing key", p.plan.Skip(p.existingKeys))
	p.addNote("warning: an earlier run replayed only some writes to these keys. "+
		"To complete the keys, replay them without --only-missing", earlier.FilterPlanned(p.existingKeys))
	return nil
}

// preview prints the current and the predicted value of up to Limit missing and Limit existing
// keys. Existing keys come last, so that they stay on the screen. For JSON output, it only adds the
// keys to p.out, existing keys first, as released versions do.
func (p *Replayer) preview(ctx context.Context) error {
	lists := [][]replay.Key{p.plan.FilterPlanned(p.missingKeys), p.plan.FilterPlanned(p.existingKeys)}
	if p.Console.JSON {
		slices.Reverse(lists)
	}
	for _, keys := range lists {
		shown := min(len(keys), cmp.Or(p.Limit, len(keys)))
		for _, k := range keys[:shown] {
			now, then, err := p.server.Preview(ctx, p.plan, k)
			if err != nil {
				return err
			}
			if p.Console.JSON {
				p.out.Keys = append(p.out.Keys, previewJSON{k.String(), []byte(k.Name), now, then})
			} else if err := p.Console.PrintLines(nil, k.Short(), "  now       "+now,
				"  would be  "+then); err != nil {
				return err
			}
		}
		if shown < len(keys) {
			p.Console.Noticef("and %d more; use --limit 0 to show all keys", len(keys)-shown)
		}
	}
	return nil
}

// decideMissing removes the missing keys from the plan if Missing is "skip" or the operator
// declines them. For "ask", it prompts unless this is a dry run, and returns a usage error if Yes
// is set or stdin is not a terminal.
func (p *Replayer) decideMissing() (err error) {
	wanted := p.Missing != "skip"
	if len(p.missingKeys) > 0 && p.Missing == "ask" && !p.DryRun {
		what := fmt.Sprintf(
			"master %s is missing %s: %s. A missing key is either new or was deleted since the failover", p.Master,
			text.Count(len(p.missingKeys), "key"), text.JoinFirstFew(shortNames(p.missingKeys), ", "),
		)
		if p.Yes || !p.Console.IsTerminal(p.Console.In) {
			return exit.Usagef("%s; nothing was changed. Specify --yes together with --missing play or --missing skip",
				what)
		}
		p.Console.Noticef("%s", what)
		if wanted, err = terminal.Ask(p.Console.In, p.Console.Err, "Replay the missing keys too?"); err != nil {
			return err
		}
	}
	if !wanted {
		p.addNote("also skipping keys that share a command with a missing key", p.plan.Skip(p.missingKeys))
	}
	return nil
}

// printWarnings reports the skipped keys, and the writes that may have a different effect than they
// had on the old master.
func (p *Replayer) printWarnings() {
	p.addNote("warning: some transactions will be replayed only in part, because these keys are skipped",
		p.plan.Split())
	p.addNote("warning: a later FLUSHDB or FLUSHALL deleted the writes to these keys. "+
		"The flush is not replayed, so the replay restores deleted data", p.plan.Flushed())
	for _, note := range p.notes {
		p.Console.Noticef("%s", note)
	}
	if commands := p.plan.Positional(p.existingKeys); len(commands) > 0 {
		p.Console.Noticef("warning: these commands act on the elements that a key has now, "+
			"so they may remove or change other elements than on the old master: %s", p.formatList(commands, ", "))
	}
}

// confirm asks for confirmation, and names the keys that will be overwritten. With --yes or
// --dry-run, it only prints the same summary. It does nothing if the plan has no keys.
func (p *Replayer) confirm() error {
	if len(p.plan.Keys) == 0 {
		return nil
	}
	what := fmt.Sprintf("write %s on %s, the master of %s, %s",
		text.Count(len(p.plan.Keys), "key"), p.server.Addr, p.Master,
		describeOverwrites(p.plan.FilterPlanned(p.existingKeys)))
	switch {
	case p.DryRun:
		p.Console.Noticef("a replay would %s", what)
	case p.Yes:
		p.Console.Noticef("this will %s", what)
	default:
		return p.Console.Confirm(false, "%s", what)
	}
	return nil
}

// describeOverwrites returns the part of the confirmation prompt that counts the existing keys that
// a replay overwrites, and names the first 20.
func describeOverwrites(keys []replay.Key) string {
	const most = 20
	if len(keys) == 0 {
		return "overwriting no existing key"
	}
	list := strings.Join(shortNames(keys[:min(len(keys), most)]), ", ")
	if len(keys) > most {
		list += fmt.Sprintf(" and %d more", len(keys)-most)
	}
	return fmt.Sprintf("overwriting %s: %s", text.Count(len(keys), "existing key"), list)
}

// replayWrites replays the plan over a new connection and prints the result. It refuses if the
// master has changed since the preview, and marks the file as resolved if no writes are left. If
// OnlyMissing is set or Yes is not, it skips the keys that a client has created since the preview.
func (p *Replayer) replayWrites(ctx context.Context) error {
	// Connect again, because the master may have changed while a prompt was open.
	server, err := p.dialMaster(ctx)
	if err != nil {
		return err
	}
	defer server.Close()
	if server.Addr != p.server.Addr {
		return exit.With(exit.Refused,
			fmt.Errorf("the master of %s is now %s; nothing was changed. Run the command again", p.Master, server.Addr))
	}
	// The operator has agreed to overwrite only the keys in the question. --yes agrees to any key.
	guard := replay.Guard{RequireWatch: p.OnlyMissing}
	if p.OnlyMissing || !p.Yes {
		guard.Missing = p.missingKeys
	}
	defer p.Console.DelayExit("recording which writes were replayed")()
	p.Console.SetActivity("replaying the writes to %s", text.Count(len(p.plan.Keys), "key"))
	result, err := server.Play(ctx, p.plan, p.journal, guard)
	if len(result.Appeared) > 0 {
		p.Console.Noticef(
			"skipped keys that a client created after the preview, or that share a command with such a key: %s",
			text.JoinFirstFew(shortNames(result.Appeared), ", "),
		)
	}
	// These lists ignore --limit, because the run cannot be repeated to see the rest.
	p.out.Partial, p.out.Split = toStrings(result.Partial), toStrings(result.Split)
	if len(p.out.Partial) > 0 {
		p.Console.Noticef(
			"warning: these keys were replayed only in part, because their remaining writes depend on a key "+
				"that a client created after the preview: %s. To preview the remaining writes, "+
				"run the command again with --dry-run and without --only-missing",
			strings.Join(shortNames(result.Partial), ", "),
		)
	}
	if len(p.out.Split) > 0 {
		p.Console.Noticef(
			"warning: some transactions were replayed only in part, without their writes to these keys: %s",
			strings.Join(shortNames(result.Split), ", "),
		)
	}
	p.out.Played, p.out.Left = result.Played, p.out.Left-result.Played
	line := fmt.Sprintf("replayed %s on %s", text.Count(result.Played, "write"), server.Addr)
	switch {
	case errors.Is(err, replay.ErrUnknownOutcome):
		err = exit.With(exit.Unknown, err)
	case err != nil:
	case p.out.Left > 0:
		line += fmt.Sprintf("; %d left. If you do not need the remaining writes, run: sentinelctl lost-writes done %s",
			p.out.Left, text.Args(p.Path))
	case strings.HasSuffix(p.Path, ".resp"):
		if p.Path, err = lostwrites.MarkDone(p.Path); err == nil {
			line += "; the file is resolved and was renamed to " + p.Path
			defer noteDeletions(p.Console, p.Path)
		}
	}
	if len(result.Refusals) > 0 {
		err = errors.Join(err, fmt.Errorf("%s rejected %s", server.Addr, text.JoinFirstFew(result.Refusals, "; ")))
	}
	return cmp.Or(redislogin.WithLoginHint(err), p.Console.PrintLines(p.out, line))
}
