package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/ctl/replay"
	"github.com/raftsentinel/raftsentinel/internal/lostwrites"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

func (a *app) lostWritesCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lost-writes",
		Short: "Inspect and replay writes lost in a failover",
		Example: `  sentinelctl lost-writes list
  sentinelctl lost-writes replay /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args: cobra.ArbitraryArgs,
		RunE: group,
	}
	var dir string
	list := &cobra.Command{
		Use:   "list",
		Short: "List the unresolved lost-writes files on this host",
		Example: `  sentinelctl lost-writes list

  # On a node that uses another data directory
  sentinelctl lost-writes list --dir /data/sentineld`,
		Args: args(0, 0),
		RunE: func(*cobra.Command, []string) error { return onItsNode(a.listLost(dir)) },
	}
	list.Flags().StringVar(&dir, "dir", "/var/lib/sentineld", "look for the files in the node's data directory `DIR`")
	cmd.AddCommand(list, a.playCmd(), a.copyCmd(), &cobra.Command{
		Use:     "show FILE",
		Short:   "Print the writes in a lost-writes file; use -o json to see long values in full",
		Example: `  sentinelctl lost-writes show /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args:    args(1, 1),
		RunE:    func(_ *cobra.Command, args []string) error { return onItsNode(a.showLost(args[0])) },
	}, &cobra.Command{
		Use:     "done FILE",
		Short:   "Mark a lost-writes file as resolved by renaming it to FILE.done",
		Example: `  sentinelctl lost-writes done /var/lib/sentineld/lost-writes/mymaster-7-10.0.0.1-6379-451634.resp`,
		Args:    args(1, 1),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := lostwrites.Done(args[0])
			if err != nil {
				return onItsNode(err)
			}
			return a.printLines(map[string]any{"file": path}, "marked as resolved and renamed to "+path)
		},
	})
	return cmd
}

// onItsNode says where and as whom a file of lost writes can be read.
func onItsNode(err error) error {
	if absent, is := errors.AsType[*fs.PathError](err); is && errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(absent.Path + ".done"); err == nil {
			return failedf("%s is already resolved and was renamed to %[1]s.done", absent.Path)
		}
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return failedf("%w; run this command as root or as the sentineld user, on the node shown by sentinelctl history --steps", err)
	}
	return err
}

// printLines writes the lines, or the document where JSON is asked for.
func (a *app) printLines(document any, lines ...string) error {
	t := render.NewTable()
	for _, line := range lines {
		t.Add(line)
	}
	return a.printTable(document, t)
}

func (a *app) printTable(document any, t *render.Table) error {
	if !a.set.json() {
		return t.Write(a.stdout)
	}
	b, err := json.Marshal(document)
	if err != nil {
		return err
	}
	return a.writeJSON(b)
}

func (a *app) listLost(dir string) error {
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	if filepath.Base(dir) != lostwrites.Dir {
		dir = filepath.Join(dir, lostwrites.Dir)
	}
	paths, err := lostwrites.Waiting(dir)
	if err != nil {
		return err
	}
	files, t := []any{}, render.NewTable("WRITTEN", "SIZE", "FILE")
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		files = append(files, map[string]any{"file": path, "bytes": info.Size(), "written_at": info.ModTime().UTC().Format(time.RFC3339)})
		t.Add(render.Time(timestamppb.New(info.ModTime())), render.Bytes(info.Size()), path)
	}
	if len(files) == 0 {
		return a.printLines(map[string]any{"files": files}, "no unresolved lost-writes files in "+dir)
	}
	return a.printTable(map[string]any{"files": files}, t)
}

func (a *app) showLost(path string) error {
	writes, err := lostwrites.Read(path, -1)
	if err != nil {
		return err
	}
	type row struct {
		Number   int      `json:"number"`
		Database int      `json:"database"`
		Command  []string `json:"command"`
	}
	rows, t := []row{}, render.NewTable("WRITE", "DATABASE", "COMMAND")
	for _, w := range writes {
		rows = append(rows, row{w.Number, w.Database, w.Args})
		t.Add(w.Number, w.Database, w)
	}
	defer a.sayDeletions(path)
	return a.printTable(map[string]any{"writes": rows}, t)
}

func (a *app) sayDeletions(path string) {
	if second := lostwrites.Deletions(path); second != "" {
		a.say("keys that the old master ended up deleting are in a separate file: sentinelctl lost-writes show %s", text.Args(second))
	}
}

// committed returns a master as the leader knows it: one node's own copy may name a former master.
func (a *app) committed(ctx context.Context, name string) (*sentinelv1.Master, error) {
	r := a.linearizable()
	answer, err := r.master(ctx, name)
	switch f := answer.GetMaster().GetFailover(); {
	case err != nil:
		return nil, err
	case r.local():
		return nil, &exitError{exitUnreachable, errors.New("no leader is known; nothing was changed")}
	case f != nil && f.GetSwitchedAt() == nil:
		return nil, &exitError{exitRefused, fmt.Errorf("a failover of %s is in progress; nothing was changed. Run the command again when the failover has finished", name)}
	}
	return answer.GetMaster(), nil
}

// copyOptions are the flags of lost-writes copy.
type copyOptions struct {
	login     redisLogin
	yes, keep bool
}

func (a *app) copyCmd() *cobra.Command {
	var o copyOptions
	cmd := &cobra.Command{
		Use:   "copy NAME HOST:PORT",
		Short: "Copy keys that exist only on a writable or quarantined replica to its master",
		Long: `Copy the keys that exist only on the replica at HOST:PORT to the master. Keys are copied from all
databases, with their TTLs. No key on the master is overwritten. A lagging replica can still have
keys that the master has just deleted. The command does not copy those keys. After the copy, the
command lists the keys whose values differ between the two instances.

Copying from a quarantined replica can bring back keys that were deleted on the master, so the
command asks for confirmation. After a complete copy, the quarantine ends and the replica resyncs.
If a key has different values on the two instances, the resync overwrites the replica's value. To
postpone the resync and review those keys, use --keep-quarantine.`,
		Example: `  sentinelctl lost-writes copy mymaster 10.0.0.2:6379

  # Copy from a quarantined replica, and keep it quarantined
  sentinelctl lost-writes copy mymaster 10.0.0.2:6379 --keep-quarantine`,
		Args:              args(2, 2),
		ValidArgsFunction: a.completeMaster,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := parseAddress(args[1])
			if err != nil {
				return err
			}
			return a.copyKeys(cmd.Context(), &o, args[0], at)
		},
	}
	o.login.register(cmd)
	cmd.Flags().BoolVar(&o.keep, "keep-quarantine", false, "leave a quarantined replica quarantined after the copy")
	yesFlag(cmd, &o.yes)
	return cmd
}

func (a *app) copyKeys(ctx context.Context, o *copyOptions, name string, at *sentinelv1.Address) error {
	m, err := a.committed(ctx, name)
	if err != nil {
		return err
	}
	from := client.HostPort(at)
	if from == client.HostPort(m.GetAddress()) || !slices.ContainsFunc(m.GetInstances(), func(in *sentinelv1.Instance) bool { return client.HostPort(in.GetAddress()) == from }) {
		return &exitError{exitRefused, fmt.Errorf("%s is not a replica of %s; see sentinelctl replicas %s", from, name, text.Args(name))}
	}
	quarantined := render.InstanceAt(m, at).GetQuarantine() != nil
	if quarantined {
		if err := a.confirmQuarantineCopy(ctx, o, m, at); err != nil {
			return err
		}
	}
	c := replay.Copy{Wait: a.set.timeout}
	if c.Master, err = a.dialRedis(ctx, &o.login, m, m.GetAddress(), "master"); err != nil {
		return err
	}
	defer c.Master.Close()
	if c.Replica, err = a.dialRedis(ctx, &o.login, m, at, "slave"); err != nil {
		return err
	}
	defer c.Replica.Close()
	if quarantined {
		return a.copyQuarantined(ctx, o, &c, m, at)
	}
	err = c.Run(ctx)
	save := o.login.cli(m, at)
	if errors.Is(err, replay.ErrNotInSync) {
		err = fmt.Errorf("%w. Increase --timeout, or save the replica's data and copy its RDB file: %s BGSAVE", err, save)
	}
	lines, document := copyReport(&c, "differs; unchanged on both instances: ")
	if len(c.Differ)+len(c.NotCompared) > 0 {
		lines = append(lines, "the replica will lose its own values at its next full resync; to save them, run: "+save+" --rdb replica.rdb")
	}
	return cmp.Or(redisError(err), a.printLines(document, lines...))
}

// copyReport returns the result of a copy as text and as JSON. differs is printed before each key whose values differ.
func copyReport(c *replay.Copy, differs string) (lines []string, document map[string]any) {
	lines = []string{fmt.Sprintf("copied %s from %s to the master %s", text.Count(c.Copied, "key"), c.Replica.Addr, c.Master.Addr)}
	for _, k := range c.Differ {
		lines = append(lines, differs+k.String())
	}
	if len(c.NotCompared) > 0 {
		lines = append(lines, "not compared (larger than 1 MiB, or modified during the comparison): "+text.Few(named(c.NotCompared), ", "))
	}
	return lines, map[string]any{"copied": c.Copied, "differ": named(c.Differ), "not_compared": named(c.NotCompared)}
}

func named[T fmt.Stringer](items []T) []string {
	out := make([]string, len(items))
	for i, item := range items {
		out[i] = item.String()
	}
	return out
}
