package ctl

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/ctl/render"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// backupPiece is how much of a backup goes out in one message.
const backupPiece = 256 << 10

func (a *app) backupCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "backup FILE",
		Short: "Back up the cluster state to a file",
		Long: `Back up the cluster state: the masters with their options and passwords, replicas, epochs, failover
history and settings. The backup does not include Redis data. Use - as FILE to write to stdout.

The backup contains passwords in plain text, so the file is created with mode 0600. The backup is
verified first and then written atomically. An existing file is replaced only if you use --force.

Any node can provide a backup. If no leader responds, the backup contains the contacted node's local
copy of the cluster state, which may be stale. The command reports when it has used a local copy.`,
		Example:           "  sentinelctl backup sentineld-$(date +%F).backup",
		Args:              args(1, 1),
		ValidArgsFunction: completeFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.backup(cmd.Context(), args[0], force)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "overwrite FILE if it exists")
	return cmd
}

func (a *app) inspectCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "Show the contents of a backup",
		Long: `Show which cluster a backup came from, when it was taken, and every master with its address,
replicas and options. Passwords are not shown. The command does not contact the cluster. Use - as
FILE to read from stdin.

Exits with code 5 if the file is corrupt, truncated or not a backup.`,
		Example:           "  sentinelctl inspect sentineld.backup",
		Args:              args(1, 1),
		ValidArgsFunction: completeFile,
		RunE: func(_ *cobra.Command, args []string) error {
			b, size, err := a.readBackup(args[0])
			if err != nil {
				return err
			}
			found := inspectionOf(b, size)
			if a.set.json() {
				return a.writeValue(found)
			}
			if err := found.table().Write(a.stdout); err != nil || len(found.Masters) == 0 {
				return err
			}
			if _, err := fmt.Fprintln(a.stdout); err != nil {
				return err
			}
			return found.masters().Write(a.stdout)
		},
	}
}

func (a *app) restoreCmd() *cobra.Command {
	var replace, dryRun, yes bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "Restore the cluster state from a backup",
		Long: `Restore the masters with their options, replicas, epochs, failover history and settings in one
atomic step. The command then adds any proxies and users from the backup that the cluster does not
have yet. Existing proxies and users are not changed, and cluster membership is never restored.
Use - as FILE to read from stdin.

All restored masters start paused. Before sentineld reconfigures any instance, it checks whether
each instance still has the role (master or replica) recorded in the backup. An outdated backup
therefore cannot demote the current master. Check the masters, then run "sentinelctl resume".

If the cluster already monitors masters, you must use --replace to replace them with the masters in
the backup. The restore is refused if the backup comes from a cluster with a different name. It is
also refused if the backup has a higher feature level (Raft log format version) than this cluster.`,
		Example: `  # Preview the restore
  sentinelctl restore sentineld.backup --dry-run

  # Restore, check the masters, and enable failovers again
  sentinelctl restore sentineld.backup
  sentinelctl masters
  sentinelctl resume --all`,
		Args:              args(1, 1),
		Annotations:       changes,
		ValidArgsFunction: completeFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := a.readBackupFile(args[0])
			if err != nil {
				return err
			}
			b, err := parseBackup(args[0], data)
			if err != nil {
				return err
			}
			return a.restore(cmd.Context(), restoring{data: data, summary: summaryOf(b, len(data)), state: b.State, replace: replace}, dryRun, yes)
		},
	}
	cmd.Flags().BoolVar(&replace, "replace", false, "replace the cluster's current masters with the masters in the backup")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the planned changes without applying them")
	yesFlag(cmd, &yes)
	return cmd
}

// restoring is a backup that is to be restored.
type restoring struct {
	data    []byte
	summary backupSummary
	state   *raftfsm.State
	replace bool
}

// restore has the cluster try it first, so that nobody is asked about what is refused.
func (a *app) restore(ctx context.Context, r restoring, dryRun, yes bool) error {
	plan, err := a.sendBackup(ctx, r, true)
	if status.Code(err) == codes.DeadlineExceeded {
		return &exitError{exitUnreachable, errors.New(words(err) + "; nothing was changed")}
	}
	if err != nil {
		return err
	}
	if dryRun {
		return a.printRestored(plan, r.summary, true)
	}
	if !plan.GetChanged() {
		return errors.Join(a.printRestored(plan, r.summary, false), a.restoreProxies(ctx, r.state), a.restoreUsers(ctx, r.state.Users()))
	}
	gone := ""
	if names := plan.GetRemoved(); len(names) > 0 {
		gone = ". It will also stop monitoring " + render.Printable(strings.Join(names, ", "))
	}
	if err := a.confirm(yes, "restore %s, taken at %s, with all masters paused%s", r.summary, r.summary.TakenAt, gone); err != nil {
		return err
	}
	done, err := a.sendBackup(ctx, r, false)
	if status.Code(err) == codes.Unavailable && len(status.Convert(err).Details()) == 0 { // it broke, and nobody said that nothing changed
		return &exitError{exitUnknown, errors.New(words(err))}
	}
	if err != nil {
		return err
	}
	return errors.Join(a.printRestored(done, r.summary, false), a.restoreProxies(ctx, r.state), a.restoreUsers(ctx, r.state.Users()))
}

func (a *app) printRestored(m *sentinelv1.RestoreBackupResponse, summary backupSummary, dryRun bool) error {
	done := "restored"
	if dryRun {
		done = "would be restored"
	}
	if m.GetChanged() {
		if names := m.GetRemoved(); len(names) > 0 {
			a.say("masters that the restore removes: %s", render.Printable(strings.Join(names, ", ")))
		}
		if dryRun {
			a.say("the masters would stay paused until you run sentinelctl resume NAME or sentinelctl resume --all")
		} else {
			a.say("the masters are paused; check them with sentinelctl masters and sentinelctl explain, then run sentinelctl resume NAME or sentinelctl resume --all")
		}
	}
	return a.printChange(m, fmt.Sprintf("%s: %s", done, summary), "the cluster was already restored from this backup; nothing was changed")
}

// sendBackup sends a backup within the time of a request, or of one for each MiB of it.
func (a *app) sendBackup(ctx context.Context, r restoring, validate bool) (*sentinelv1.RestoreBackupResponse, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, a.set.timeout*time.Duration(1+len(r.data)>>20))
	defer cancel()
	stream, err := sentinelv1.NewClusterServiceClient(c).RestoreBackup(ctx)
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(r.data, backupPiece) {
		if stream.Send(&sentinelv1.RestoreBackupRequest{Replace: r.replace, ValidateOnly: validate, Data: part}) != nil {
			break // the answer says why
		}
	}
	return stream.CloseAndRecv()
}

// backup fetches a backup whole, reads it back, and only then lets anybody see it.
func (a *app) backup(ctx context.Context, file string, force bool) error {
	if file == "-" && terminal.Is(a.stdout) {
		return usagef("cannot write a backup to a terminal; specify a file or redirect stdout")
	}
	if err := refuseExisting(file, force); err != nil {
		return err
	}
	r := a.reading()
	data, err := r.backup(ctx)
	if err != nil {
		return err
	}
	defer r.mark()
	b, err := raftfsm.ReadBackup(bytes.NewReader(data))
	if err != nil {
		return failedf("the cluster sent an invalid backup: %w", err)
	}
	summary := summaryOf(b, len(data))
	if file == "-" {
		if _, err := a.stdout.Write(data); err != nil {
			return failedf("write the backup: %w", err)
		}
		a.say("%s", summary)
		return nil
	}
	if err := refuseExisting(file, force); err != nil { // somebody was faster
		return err
	}
	tmp := filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+"."+rand.Text()) // another one may write the same file now
	if err := atomicfile.Write(file, tmp, func(out io.Writer) error { _, err := out.Write(data); return err }); err != nil {
		return failedf("write the backup: %w", errors.Join(err, os.RemoveAll(tmp)))
	}
	if a.set.json() {
		return a.writeValue(struct {
			File string `json:"file"`
			backupSummary
		}{file, summary})
	}
	_, err = fmt.Fprintf(a.stdout, "%s: %s\n", render.Printable(file), summary)
	return err
}

// refuseExisting refuses to replace a file that was not asked to give way.
func refuseExisting(file string, force bool) error {
	if file == "-" || force {
		return nil
	}
	switch _, err := os.Lstat(file); {
	case err == nil:
		return &exitError{exitRefused, fmt.Errorf("%s already exists; specify a different file, or use --force to overwrite it", render.Printable(file))}
	case !errors.Is(err, fs.ErrNotExist):
		return failedf("write the backup: %w", err)
	}
	return nil
}

// backup fetches a backup. Its first piece must come within the time of a request, and each further one within as much again.
func (r *reading) backup(ctx context.Context) ([]byte, error) {
	answer, err := ask(ctx, r, func(first context.Context, c *client.Client, how sentinelv1.Consistency) (*fetched, error) {
		return r.fetch(ctx, first, c, how)
	})
	if err != nil {
		return nil, err
	}
	return answer.data, nil
}

func (r *reading) fetch(ctx, first context.Context, c *client.Client, how sentinelv1.Consistency) (*fetched, error) {
	call, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	begun := context.AfterFunc(first, func() { cancel(context.Cause(first)) })
	defer begun()
	failed := func(err error) error {
		if cause := context.Cause(call); cause != nil {
			return status.FromContextError(cause).Err()
		}
		return err
	}
	stream, err := sentinelv1.NewClusterServiceClient(c).CreateBackup(call, &sentinelv1.CreateBackupRequest{Consistency: how})
	if err != nil {
		return nil, failed(err)
	}
	out := &fetched{}
	for {
		part, err := stream.Recv()
		switch {
		case errors.Is(err, io.EOF):
			return out, nil
		case err != nil:
			return nil, failed(err)
		}
		out.ageMs = part.GetAgeMs()
		out.data = append(out.data, part.GetData()...)
		if begun() {
			out.next = time.AfterFunc(r.a.set.timeout, func() { cancel(context.DeadlineExceeded) })
			defer out.next.Stop()
		} else if out.next != nil {
			out.next.Reset(r.a.set.timeout)
		}
	}
}

// fetched is a backup as it came.
type fetched struct {
	data  []byte
	ageMs int64
	// next ends the wait for the next piece.
	next *time.Timer
}

// GetAgeMs is how old the state was.
func (f *fetched) GetAgeMs() int64 { return f.ageMs }

// readBackup reads a backup from a file, - being stdin, and gives its size.
func (a *app) readBackup(file string) (*raftfsm.Backup, int, error) {
	data, err := a.readBackupFile(file)
	if err != nil {
		return nil, 0, err
	}
	b, err := parseBackup(file, data)
	return b, len(data), err
}

func parseBackup(file string, data []byte) (*raftfsm.Backup, error) {
	b, err := raftfsm.ReadBackup(bytes.NewReader(data))
	switch {
	case errors.Is(err, raftfsm.ErrTooNew):
		return nil, failedf("%s: %w; or use the sentinelctl version of the cluster that the backup came from", render.Printable(file), err)
	case err != nil:
		return nil, checkf("%s: %w", render.Printable(file), err)
	}
	return b, nil
}

func (a *app) readBackupFile(file string) ([]byte, error) {
	in := a.stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, failedf("read the backup: %w", err)
		}
		defer func() { _ = f.Close() }() // it was only read
		in = f
	}
	data, err := io.ReadAll(io.LimitReader(in, raftfsm.MaxBackupBytes+1))
	switch {
	case err != nil:
		return nil, failedf("read the backup: %w", err)
	case len(data) > raftfsm.MaxBackupBytes:
		return nil, checkf("%s is not a backup: it exceeds the maximum backup size of %d bytes", render.Printable(file), raftfsm.MaxBackupBytes)
	}
	return data, nil
}

// backupSummary is what a backup says of itself, as JSON.
type backupSummary struct {
	ClusterName  string `json:"cluster_name"`
	ClusterID    string `json:"cluster_id"`
	Revision     uint64 `json:"revision"`
	TakenAt      string `json:"taken_at"`
	NodeID       string `json:"node_id"`
	Version      string `json:"version"`
	Local        bool   `json:"local"`
	AgeMs        int64  `json:"age_ms"`
	FeatureLevel uint32 `json:"feature_level"`
	Epoch        uint64 `json:"epoch"`
	MasterCount  int    `json:"master_count"`
	SizeBytes    int    `json:"size_bytes"`
}

func summaryOf(b *raftfsm.Backup, size int) backupSummary {
	c := b.State.Cluster()
	return backupSummary{
		ClusterName: c.Name, ClusterID: c.PublicID, Revision: b.State.Index(), TakenAt: stampMs(b.TakenAtMs), NodeID: b.Node, Version: b.Version,
		Local: b.Local, AgeMs: b.AgeMs, FeatureLevel: b.State.FeatureLevel(), Epoch: b.State.Epoch(),
		MasterCount: b.State.MasterCount(), SizeBytes: size,
	}
}

func stampMs(ms int64) string { return render.Time(timestamppb.New(time.UnixMilli(ms))) }

// String is one line.
func (s backupSummary) String() string {
	return fmt.Sprintf("%s of cluster %s (%s) at revision %d, %d bytes",
		text.Count(s.MasterCount, "master"), render.Printable(s.ClusterName), render.Printable(s.ClusterID), s.Revision, s.SizeBytes)
}

// inspection is what "inspect" prints of a backup, as JSON.
type inspection struct {
	backupSummary
	Settings []inspectedOption `json:"settings"`
	Nodes    []string          `json:"nodes"`
	Users    []string          `json:"users"`
	Proxies  []string          `json:"proxies"`
	Removed  []string          `json:"removed"`
	Masters  []inspectedMaster `json:"masters"`
}

type inspectedMaster struct {
	Name      string             `json:"name"`
	Address   inspectedAddress   `json:"address"`
	Epoch     uint64             `json:"epoch"`
	Replicas  []inspectedAddress `json:"replicas"`
	Options   []inspectedOption  `json:"options"`
	Paused    *string            `json:"paused"`
	Held      *string            `json:"held"`
	Failovers int                `json:"failovers"`
}

type inspectedAddress struct {
	Host string `json:"host"`
	Port uint16 `json:"port"`
}

// inspectedOption has no value where that is a password.
type inspectedOption struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"`
	Secret bool    `json:"secret"`
}

func inspectionOf(b *raftfsm.Backup, size int) inspection {
	out := inspection{
		backupSummary: summaryOf(b, size), Settings: []inspectedOption{}, Nodes: []string{}, Users: []string{}, Proxies: []string{}, Removed: []string{},
		Masters: []inspectedMaster{},
	}
	for _, u := range b.State.Users() {
		out.Users = append(out.Users, u.Name)
	}
	for _, p := range b.State.Proxies() {
		out.Proxies = append(out.Proxies, p.String())
	}
	for _, s := range b.State.GivenSettings() {
		out.Settings = append(out.Settings, inspectedOption{Name: s.GetName(), Value: new(s.GetValue())})
	}
	for n := range b.State.Nodes() {
		out.Nodes = append(out.Nodes, n.NodeID)
	}
	slices.Sort(out.Nodes)
	out.Removed = append(out.Removed, b.State.Tombstones()...)
	for m := range b.State.Masters() {
		out.Masters = append(out.Masters, inspectedOf(m))
	}
	return out
}

func inspectedOf(m *raftfsm.Master) inspectedMaster {
	out := inspectedMaster{
		Name: m.Name, Address: inspectedAddress(m.Address), Epoch: m.Epoch, Replicas: []inspectedAddress{}, Options: []inspectedOption{},
		Paused: reasonOf(m.Pause), Held: reasonOf(m.Hold), Failovers: len(m.History),
	}
	for _, in := range m.Replicas() {
		out.Replicas = append(out.Replicas, inspectedAddress(in.Addr))
	}
	for _, v := range m.Options.Values() {
		o := inspectedOption{Name: v.GetName()}
		if known, _ := raftfsm.LookupOption(v.GetName()); known.Secret {
			o.Secret = true
		} else {
			o.Value = new(v.GetValue())
		}
		out.Options = append(out.Options, o)
	}
	return out
}

func reasonOf(p *raftfsm.Pause) *string {
	if p == nil {
		return nil
	}
	return &p.Reason
}

// String is NAME=VALUE.
func (o inspectedOption) String() string {
	if o.Secret {
		return o.Name + "=(set)"
	}
	return o.Name + "=" + *o.Value
}

func (i inspection) table() *render.Table {
	t := render.NewTable()
	t.Add("cluster", fmt.Sprintf("%s (%s)", i.ClusterName, i.ClusterID))
	t.Add("taken", fmt.Sprintf("%s by node %s, version %s", i.TakenAt, i.NodeID, i.Version))
	if i.Local {
		t.Add("", "from that node's local state (no leader), "+ageWord(i.AgeMs))
	}
	t.Add("revision", i.Revision)
	t.Add("feature level", i.FeatureLevel)
	t.Add("highest epoch", i.Epoch)
	t.Add("masters", i.MasterCount)
	t.Add("removed manually", strings.Join(i.Removed, ", "))
	t.Add("settings", optionWords(i.Settings))
	t.Add("nodes", strings.Join(i.Nodes, ", "))
	t.Add("users", strings.Join(i.Users, ", "))
	t.Add("proxies", strings.Join(i.Proxies, ", "))
	t.Add("size", render.Bytes(int64(i.SizeBytes)))
	return t
}

func ageWord(ms int64) string {
	if ms < 0 {
		return "with no leader contact since the node started"
	}
	return fmt.Sprintf("%d ms old", ms)
}

func optionWords(options []inspectedOption) string {
	out := make([]string, len(options))
	for i, o := range options {
		out[i] = o.String()
	}
	return strings.Join(out, " ")
}

func (i inspection) masters() *render.Table {
	t := render.NewTable("NAME", "ADDRESS", "EPOCH", "REPLICAS", "FAILOVERS", "NOTE", "OPTIONS")
	for _, m := range i.Masters {
		var replicas, notes []string
		for _, a := range m.Replicas {
			replicas = append(replicas, raftfsm.Addr(a).String())
		}
		if m.Paused != nil {
			notes = append(notes, "paused: "+*m.Paused)
		}
		if m.Held != nil {
			notes = append(notes, "held: "+*m.Held)
		}
		t.Add(m.Name, raftfsm.Addr(m.Address), m.Epoch, strings.Join(replicas, ","), m.Failovers, strings.Join(notes, "; "), optionWords(m.Options))
	}
	return t
}
