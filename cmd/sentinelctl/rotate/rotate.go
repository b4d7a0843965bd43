// Package rotate replaces the password of a Redis user on every instance of a group. It connects
// directly to Redis with the operator's credentials, and stores no progress. See DESIGN.md.
package rotate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/poll"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/redislogin"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/session"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

const (
	// waitLimit limits each wait for a leader, a failover, the propagation of a user or a replication link.
	waitLimit = 30 * time.Second
	// maxAttempts limits how often a step starts, if failovers keep interrupting it.
	maxAttempts = 3
)

// Rotation is one run of sentinelctl rotate-password.
type Rotation struct {
	Session *session.Session
	Console *console.Console
	Redis   *redislogin.Dialer
	// Name is the master, and Account is the Redis user whose password is replaced.
	Name, Account string
	// NewPasswordFile is empty if the password must be prompted for. OldPasswordFile is optional.
	NewPasswordFile, OldPasswordFile string
	Yes                              bool

	password string
	// hasBegun is set once a change has been sent.
	hasBegun bool
	result   result
}

// result is the JSON output.
type result struct {
	Master    string   `json:"master"`
	Account   string   `json:"account"`
	Finished  bool     `json:"finished"`
	Instances []string `json:"instances"`
	// UsedByReplication and UsedByNodes are set if masterauth and auth-pass are the new password.
	UsedByReplication bool `json:"used_by_replication"`
	UsedByNodes       bool `json:"used_by_nodes"`
	// Reconnected is the replica that has reconnected with the new password, if any.
	Reconnected string   `json:"reconnected"`
	Warnings    []string `json:"warnings"`
}

// readNewPassword reads the new password from its file, or prompts for it twice.
func (r *Rotation) readNewPassword(ctx context.Context) (err error) {
	if r.NewPasswordFile != "" {
		r.password, err = r.readPasswordFile("--new-password-file", r.NewPasswordFile)
		return cmp.Or(err, console.CheckNewPassword(r.password))
	}
	r.password = r.Console.ReadPassword(ctx, "New password: ")
	if r.password != "" && r.Console.ReadPassword(ctx, "Repeat the new password: ") != r.password {
		return exit.Usagef("the passwords do not match; nothing was changed")
	}
	if r.password == "" {
		return exit.Usagef("the new password is required; use --new-password-file FILE, or enter it on a terminal")
	}
	return console.CheckNewPassword(r.password)
}

func (r *Rotation) readPasswordFile(flag, file string) (string, error) {
	password, err := r.Console.ReadPasswordFile(file)
	if err != nil {
		return "", exit.Usagef("%s: %w", flag, err)
	}
	if password == "" {
		return "", exit.Usagef("%s: file %s is empty", flag, file)
	}
	return password, nil
}

// newHash returns the ACL rule that adds the new password.
func (r *Rotation) newHash() string { return redisacl.HashRule(r.password) }

// run reads the group, and passes it to each step in turn. It reads the group again for each step, and
// starts again with the first step if a failover has interrupted one.
func (r *Rotation) run(ctx context.Context, steps ...func(context.Context, *group) error) error {
	for next, attempt := 0, 1; next < len(steps); {
		m, err := r.waitForStableMaster(ctx)
		if err != nil {
			return r.withOutcome(err)
		}
		switch err := r.runStep(ctx, m, steps[next]); {
		case err == nil:
			next++
		case attempt < maxAttempts && r.hasFailedOver(ctx, m):
			r.Console.Progressf("a failover of %s has interrupted the rotation; starting again", r.Name)
			next, attempt = 0, attempt+1
		default:
			return r.withOutcome(err)
		}
	}
	return nil
}

func (r *Rotation) runStep(ctx context.Context, m *sentinelv1.Master, step func(context.Context, *group) error) error {
	g := &group{state: m, account: r.Account}
	defer g.close()
	if err := r.readGroup(ctx, g); err != nil {
		return err
	}
	if err := g.checkSupported(); err != nil {
		return err
	}
	if err := g.checkPassword(r.password); err != nil {
		return err
	}
	r.result.Instances = addresses(g.instances)
	r.result.UsedByReplication, r.result.UsedByNodes = len(g.replicationClients()) > 0, g.isUsedByNodes()
	return step(ctx, g)
}

// withOutcome adds to an error whether the command has changed anything.
func (r *Rotation) withOutcome(err error) error {
	if r.hasBegun {
		r.Console.Noticef("the step is incomplete; fix the following error, and run the same command again")
	} else {
		r.Console.Noticef("no password was changed")
	}
	return err
}

// waitForStableMaster returns the master as confirmed by the leader, once no failover is in progress. A
// failover closes client connections until it has finished.
func (r *Rotation) waitForStableMaster(ctx context.Context) (m *sentinelv1.Master, err error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	err = poll.Until(ctx, func() error {
		reader := r.Session.LeaderReader()
		resp, err := reader.Master(ctx, r.Name)
		switch m = resp.GetMaster(); {
		case err != nil:
			return err
		case reader.IsLocal():
			return poll.NotYet("the cluster has no leader")
		case m.GetFailover() != nil:
			return poll.NotYet("a failover of %s is in progress", r.Name)
		}
		return nil
	})
	return m, err
}

// hasFailedOver reports whether a failover is known to have begun since m was read.
func (r *Rotation) hasFailedOver(ctx context.Context, m *sentinelv1.Master) bool {
	resp, err := r.Session.LeaderReader().Master(ctx, r.Name)
	return err == nil && (resp.GetMaster().GetFailover() != nil || resp.GetMaster().GetEpoch() != m.GetEpoch())
}

// warnf prints a warning, unless it has been printed before.
func (r *Rotation) warnf(format string, args ...any) {
	if warning := fmt.Sprintf(format, args...); !slices.Contains(r.result.Warnings, warning) {
		r.result.Warnings = append(r.result.Warnings, warning)
		r.Console.Noticef("warning: %s", warning)
	}
}

// noteBackupTimer names the files from which the data backup timer gets its Redis password. It does not check
// them, because the timer can run on any host.
func (r *Rotation) noteBackupTimer() {
	const file = "/etc/default/sentineld-data-backup"
	r.Console.Noticef("if the data backup timer authenticates as Redis user %s, it needs the new password too. "+
		"On the timer's host, update REDISCLI_AUTH, or the --redis-password-file in OPTIONS, in %s or %s",
		r.Account, file, file+"-"+r.Name)
}

// print writes the result as JSON, or the lines as text.
func (r *Rotation) print(lines ...string) error {
	r.result.Master, r.result.Account = r.Name, r.Account
	if r.result.Warnings == nil {
		r.result.Warnings = []string{}
	}
	return r.Console.PrintLines(r.result, lines...)
}

func refusef(format string, args ...any) error {
	return exit.With(exit.Refused, fmt.Errorf(format, args...))
}
