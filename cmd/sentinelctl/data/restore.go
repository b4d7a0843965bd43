package data

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/certs"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Restore is the workflow of "data restore". It connects a [Restorer] to the files, the network and the terminal.
type Restore struct {
	Session *session.Session
	Console *console.Console
	Redis   *redislogin.Dialer
	// To is the replica that loads the file, or nil to choose one.
	To *sentinelv1.Address
	// Listen is the local address that serves the file, and Announce the address at which Redis
	// reaches it. Both are optional. AllowFrom is another IP address of the replica, or zero.
	Listen    string
	Announce  *sentinelv1.Address
	AllowFrom netip.Addr
	// BackupDir receives the backup of the present data. Empty means the directory of the file.
	BackupDir               string
	SkipBackup, DryRun, Yes bool
	// NoWait skips the wait until a replica has the restored data.
	NoWait bool
}

// restoreJSON is the JSON output of "data restore".
type restoreJSON struct {
	Master      string   `json:"master"`
	Instance    string   `json:"instance"`
	PresentKeys int64    `json:"previous_keys"`
	BackupKeys  *int64   `json:"backup_keys"`
	Warnings    []string `json:"warnings"`
	DryRun      bool     `json:"dry_run"`
	// RestoredKeys is nil in a dry run. PreviousData is the path of the backup that undoes the restore.
	RestoredKeys *int64 `json:"restored_keys"`
	PreviousData string `json:"previous_data"`
	// Replicated is true if the command has seen the restored data on a replica.
	Replicated bool `json:"replicated"`
}

// Run replaces the data of the named master and its replicas with the RDB file at path.
func (r *Restore) Run(ctx context.Context, name, path string) error {
	file, err := openVerified(r.Console, path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	restorer := r.restorer()
	p, err := restorer.Plan(ctx, RestoreRequest{Master: name, File: file.FileInfo, To: r.To, SkipBackup: r.SkipBackup})
	if err != nil {
		return err
	}
	l, err := r.listen(ctx, p, file)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	result := r.showPlan(p)
	if err := r.checkBackupOfPresentData(ctx, p); err != nil {
		return err
	}
	if err := p.target.checkReplicaOfAllowed(ctx); err != nil {
		return err
	}
	if r.DryRun {
		return r.Console.PrintLines(result, "the file can be restored; nothing was changed")
	}
	if err := r.Console.ConfirmByName(r.Yes, name, "replace all data of "+name+" with the backup"); err != nil {
		return err
	}
	if p.previousData, err = r.backUpPresentData(ctx, p); err != nil {
		return err
	}
	defer r.Console.DelayExit("finishing or undoing the restore")()
	keys, err := restorer.Apply(ctx, p, l)
	if err != nil {
		return err
	}
	switch {
	case p.isInPlace():
	case r.NoWait:
		restorer.warnAboutSingleCopy(p, "--no-wait is set")
	default:
		result.Replicated = restorer.AwaitReplica(ctx, p)
	}
	result.RestoredKeys, result.PreviousData = &keys, p.previousData
	return r.Console.PrintLines(result,
		fmt.Sprintf("restored %s; the master of %s is %s", text.Count(keys, "key"), name, p.target))
}

// Cancel undoes the restore of the named master that another process began.
func (r *Restore) Cancel(ctx context.Context, name string) error {
	outcome, changed, err := r.restorer().Cancel(ctx, name)
	if err != nil {
		return err
	}
	return r.Console.PrintLines(map[string]any{"master": name, "changed": changed}, outcome)
}

func (r *Restore) restorer() *Restorer {
	return &Restorer{
		Cluster:   sessionCluster{r.Session.API, r.Session},
		Redis:     dialedRedis{r.Redis},
		Clock:     poll.SystemClock{},
		Console:   r.Console,
		RedisArgs: r.Redis.Flags.Args(),
	}
}

// showPlan prints what the restore will replace, and returns the same as a JSON document.
func (r *Restore) showPlan(p *RestorePlan) restoreJSON {
	r.Console.Progressf("present data: %s", text.Count(p.presentKeys, "key"))
	r.Console.Progressf("backup:       %s", p.file.describe())
	r.Console.Progressf("new master:   %s", p.target)
	for _, warning := range p.warnings {
		r.Console.Noticef("warning: %s", warning)
	}
	result := restoreJSON{
		Master: p.group.GetName(), Instance: p.target.String(), PresentKeys: p.presentKeys,
		Warnings: append([]string{}, p.warnings...), DryRun: r.DryRun,
	}
	if m := p.file.Manifest; m != nil {
		result.BackupKeys = &m.Keys
	}
	return result
}

func (r *Restore) backupDir(p *RestorePlan) string {
	return cmp.Or(r.BackupDir, filepath.Dir(p.file.Path))
}

// checkBackupOfPresentData fails if [Restore.backUpPresentData] could not start.
func (r *Restore) checkBackupOfPresentData(ctx context.Context, p *RestorePlan) error {
	if r.SkipBackup {
		return nil
	}
	if err := checkBackup(ctx, r.Redis, p.target, r.backupDir(p)); err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("the present data cannot be backed up, so nothing was changed: %w. "+
			"See --backup-dir and --skip-backup", err))
	}
	return nil
}

// backUpPresentData saves the data that the restore will replace, unless SkipBackup is set. It
// returns the path of the backup.
func (r *Restore) backUpPresentData(ctx context.Context, p *RestorePlan) (string, error) {
	if r.SkipBackup {
		return "", nil
	}
	r.Console.Progressf("backing up the present data")
	b := &Backup{Session: r.Session, Console: r.Console, Redis: r.Redis, From: p.target.at, beforeRestore: true}
	saved, err := b.save(ctx, p.group.GetName(), r.backupDir(p))
	if ctx.Err() != nil {
		return "", ctx.Err()
	}
	if err != nil {
		return "", exit.With(exit.Code(err, false, false), fmt.Errorf(
			"the present data could not be backed up, so nothing was changed: %s. "+
				"Try again, or see --backup-dir and --skip-backup",
			r.Console.Describe(err)))
	}
	r.Console.Progressf("saved %s: %s", saved.Path, saved.describe())
	return saved.Path, nil
}

// listen opens the socket that will serve the file. By default, it uses the local address from which
// the target is reached.
func (r *Restore) listen(ctx context.Context, p *RestorePlan, file *verifiedFile) (*listener, error) {
	conn, options, err := dialRaw(ctx, r.Redis, p.target)
	if err != nil {
		return nil, err
	}
	local := net.JoinHostPort(ipOf(conn.LocalAddr()).String(), "0")
	_ = conn.Close() // Nothing was sent.
	var config *tls.Config
	setting := p.target.setting(ctx, "tls-replication")
	if setting == "yes" || setting == "" && options.TLSConfig != nil {
		if r.Redis.Pair.Cert == "" {
			return nil, exit.Usagef("%s replicates over TLS, so it needs a server certificate that it trusts; "+
				"specify one with --redis-cert FILE and --redis-key FILE", p.target)
		}
		store, err := certs.New(certs.Files{Server: r.Redis.Pair, CAFile: r.Redis.CAFile})
		if err != nil {
			return nil, exit.Usagef("%w", err)
		}
		config = store.ServerWithoutClientAuth()
	}
	socket, err := new(net.ListenConfig).Listen(ctx, "tcp", cmp.Or(r.Listen, local))
	if err != nil {
		return nil, exit.Usagef("cannot serve the file: %w; specify another address with --listen", err)
	}
	if r.Announce == nil && ipOf(socket.Addr()).IsUnspecified() {
		_ = socket.Close()
		return nil, exit.Usagef("--listen %s has no specific IP address, so --announce HOST:PORT is required", r.Listen)
	}
	return &listener{
		Listener: socket, console: r.Console, file: file, replID: newReplID(), tlsConfig: config,
		announce: r.Announce, allowedIPs: []netip.Addr{r.AllowFrom.Unmap()},
	}, nil
}
