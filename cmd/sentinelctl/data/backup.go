package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/promotion"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/text"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// Stdout is the directory name that stands for standard output.
const Stdout = "-"

// partialPrefix starts the name of a download in progress.
const partialPrefix = ".sentinelctl-"

// Backup is the workflow of "data backup".
type Backup struct {
	Session *session.Session
	Console *console.Console
	Redis   *redislogin.Dialer
	// From is the instance to download from, or nil to choose one.
	From *sentinelv1.Address
	// AllowMaster allows a download from the master if no replica is in sync.
	AllowMaster bool
	// Keep is the number of backups to keep, or 0 to keep all.
	Keep int

	beforeRestore bool
}

// backupJSON is the JSON output of "data backup".
type backupJSON struct {
	stored
	Deleted []string `json:"deleted"`
}

// Run backs up the data of the named master to dir, and prunes older backups.
func (b *Backup) Run(ctx context.Context, name, dir string) error {
	if dir == Stdout {
		return b.writeToStdout(ctx, name)
	}
	saved, err := b.save(ctx, name, dir)
	if err != nil {
		return err
	}
	defer b.Session.RecordBackup(ctx, name) // The backup counts even if pruning fails.
	result := backupJSON{stored: saved, Deleted: []string{}}
	lines := []string{"saved " + saved.Path + ": " + saved.describe()}
	var pruneErr error
	if b.Keep > 0 {
		var deleted, protected []stored
		deleted, protected, pruneErr = prune(saved, b.Keep)
		for _, old := range deleted {
			result.Deleted, lines = append(result.Deleted, old.Path), append(lines, "deleted "+old.Path)
		}
		for _, old := range protected {
			b.Console.Noticef("keeping %s, which has far more keys (%d) than later backups; "+
				"if that data was deleted on purpose, delete the file and its manifest", old.Path, old.Keys)
		}
	}
	if err := b.Console.PrintLines(result, lines...); err != nil {
		return err
	}
	if pruneErr != nil {
		return exit.Failedf("the backup was saved, but older backups could not be deleted: %w", pruneErr)
	}
	return nil
}

func (m Manifest) describe() string {
	return fmt.Sprintf("%s, %s, from %s", text.Count(m.Keys, "key"), render.Bytes(m.Size), m.Source)
}

// save writes a backup and its manifest to dir. After an error, it leaves no file behind.
func (b *Backup) save(ctx context.Context, name, dir string) (stored, error) {
	source, clusterID, err := b.findSource(ctx, name)
	if err != nil {
		return stored{}, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return stored{}, exit.Failedf("cannot create the backup directory: %w", err)
	}
	removeAbandoned(dir)
	file, err := os.CreateTemp(dir, partialPrefix+"*"+partialSuffix)
	if err != nil {
		return stored{}, exit.Failedf("cannot write to the backup directory: %w", err)
	}
	defer func() { _, _ = file.Close(), os.Remove(file.Name()) }()
	m, err := b.download(ctx, source, file)
	if err != nil {
		return stored{}, err
	}
	m.Master, m.ClusterID, m.BeforeRestore = name, clusterID, b.beforeRestore
	m.File = m.fileName()
	path := pathIn(dir, m.File)
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return stored{}, exit.Failedf("the backup was not saved: %w", err)
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return stored{}, exit.Failedf("the backup was not saved: %w", err)
	}
	// Saving the manifest also fsyncs the directory.
	if err := m.save(path); err != nil {
		return stored{}, exit.Failedf("the backup was not saved: %w", errors.Join(err, os.Remove(path)))
	}
	return stored{path, m}, nil
}

// writeToStdout downloads a backup to a temporary file, and copies it to stdout once it is verified.
// A slow reader therefore never delays the Redis server's fork, and never gets a partial download.
func (b *Backup) writeToStdout(ctx context.Context, name string) error {
	switch {
	case b.Keep > 0 || b.Console.JSON:
		return exit.Usagef("--keep and -o json need a directory, and cannot be combined with -")
	case b.Console.IsTerminal(b.Console.Out):
		return exit.Usagef("stdout is a terminal; redirect it, or specify a directory")
	}
	source, _, err := b.findSource(ctx, name)
	if err != nil {
		return err
	}
	file, err := os.CreateTemp("", partialPrefix+"*"+partialSuffix)
	if err != nil {
		return exit.Failedf("cannot create a temporary file: %w; set TMPDIR to a writable directory", err)
	}
	defer func() { _ = file.Close() }()
	if err := os.Remove(file.Name()); err != nil { // The open file is freed even if the process is killed.
		return exit.Failedf("%w", err)
	}
	m, err := b.download(ctx, source, file)
	if err != nil {
		return err
	}
	b.Console.RestrictOutput()
	if _, err := io.Copy(b.Console.Out, io.NewSectionReader(file, 0, m.Size)); err != nil {
		return exit.Failedf("write to stdout: %w", err)
	}
	b.Console.Noticef("wrote %s; SHA-256 %s", m.describe(), m.SHA256)
	b.Session.RecordBackup(ctx, name)
	return nil
}

// findSource returns the instance to download from, and the ID of the cluster.
func (b *Backup) findSource(ctx context.Context, name string) (source instance, clusterID string, err error) {
	resp, err := b.Session.Reader().Master(ctx, name)
	if err != nil {
		return instance{}, "", err
	}
	at, err := chooseSource(resp.GetMaster(), b.From, b.AllowMaster)
	return instance{dialedRedis{b.Redis}, resp.GetMaster(), at}, resp.GetClusterId(), err
}

// maxPreferredLag is the replication lag, in bytes, above which a replica is used only if all others
// lag too. Its backup would be older than its timestamp.
const maxPreferredLag = 16 << 20

// chooseSource returns from if it is set, and otherwise the in-sync replica that is least likely to
// be promoted next. It avoids replicas that lag far behind.
func chooseSource(m *sentinelv1.Master, from *sentinelv1.Address, allowMaster bool) (*sentinelv1.Address, error) {
	if from != nil {
		if render.InstanceAt(m, from) == nil {
			return nil, refusef("%s is not an instance of master %s; see sentinelctl master %s",
				client.HostPort(from), m.GetName(), text.Args(m.GetName()))
		}
		return from, nil
	}
	inSync := slices.DeleteFunc(slices.Clone(m.GetInstances()), func(in *sentinelv1.Instance) bool {
		return !isInSync(m, in)
	})
	excessLag := func(in *sentinelv1.Instance) int64 { return max(0, in.GetObservation().GetLagBytes()-maxPreferredLag) }
	switch {
	case len(inSync) > 0:
		return slices.MaxFunc(inSync, func(a, b *sentinelv1.Instance) int {
			return cmp.Or(cmp.Compare(excessLag(b), excessLag(a)), comparePromotionOrder(m, a, b))
		}).GetAddress(), nil
	case allowMaster || !hasReplica(m):
		return m.GetAddress(), nil
	}
	return nil, refusef("no replica of %s is in sync; see sentinelctl replicas %s. "+
		"To download from the master, which then has to fork, use --allow-master", m.GetName(), text.Args(m.GetName()))
}

// comparePromotionOrder orders replicas with the same data as a failover would prefer them.
func comparePromotionOrder(m *sentinelv1.Master, a, b *sentinelv1.Instance) int {
	rank := func(in *sentinelv1.Instance) int32 {
		if !promotion.IsEverPossible(m, in) {
			return math.MaxInt32
		}
		return in.GetObservation().GetPriority()
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GetRunId(), b.GetRunId()))
}

// refusef returns an error with the exit code [exit.Refused].
func refusef(format string, args ...any) error {
	return exit.With(exit.Refused, fmt.Errorf(format, args...))
}
