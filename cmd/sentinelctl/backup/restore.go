package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/preview"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// chunkSize is the number of backup bytes in one message.
const chunkSize = 256 << 10

// API is the part of the gRPC API that a restore uses.
type API interface {
	RestoreBackup(context.Context,
		...grpc.CallOption) (
		grpc.ClientStreamingClient[sentinelv1.RestoreBackupRequest, sentinelv1.RestoreBackupResponse], error,
	)
	AddProxy(context.Context, *sentinelv1.AddProxyRequest, ...grpc.CallOption) (*sentinelv1.AddProxyResponse, error)
	ListUsers(context.Context, *sentinelv1.ListUsersRequest, ...grpc.CallOption) (*sentinelv1.ListUsersResponse, error)
	SetUser(context.Context, *sentinelv1.SetUserRequest, ...grpc.CallOption) (*sentinelv1.SetUserResponse, error)
}

// Restorer restores a backup into a cluster.
type Restorer struct {
	API     API
	Console *console.Console
	// Timeout is the request timeout.
	Timeout time.Duration
	// Replace allows the backup to replace the masters that the cluster already has.
	Replace bool
	// DryRun only validates the restore, and Yes skips the confirmation prompt.
	DryRun, Yes bool
}

// Run restores the backup in file, or from stdin for "-". The cluster validates the backup first,
// so that the user is not asked to confirm a restore that would be refused.
//
// The masters are restored atomically and start paused. Missing proxies and users are added
// afterwards, so Run can fail after the masters were restored. A dry run does not check proxies or
// users.
func (r *Restorer) Run(ctx context.Context, file string) error {
	data, err := readBackupFile(r.Console.In, file)
	if err != nil {
		return err
	}
	b, err := parseBackup(file, data)
	if err != nil {
		return err
	}
	return preview.Repeat(r.Console, r.Yes, func() error { return r.confirmAndRestore(ctx, b, data) })
}

// validate returns the changes that a restore of data would make now.
func (r *Restorer) validate(ctx context.Context, data []byte) (*sentinelv1.RestoreBackupResponse, error) {
	plan, err := r.sendBackup(ctx, data, true)
	if status.Code(err) == codes.DeadlineExceeded {
		return nil, exit.With(exit.Unreachable, errors.New(exit.Message(err)+"; nothing was changed"))
	}
	return plan, err
}

// confirmAndRestore is one attempt of [Restorer.Run]. b is the parsed data.
func (r *Restorer) confirmAndRestore(ctx context.Context, b *raftfsm.Backup, data []byte) error {
	summary := summaryOf(b, len(data))
	plan, err := r.validate(ctx, data)
	if err != nil {
		return err
	}
	if plan.GetChanged() {
		r.noteZoneMap(b.State.ZoneMap())
	}
	if r.DryRun {
		return r.printRestored(plan, summary, true)
	}
	if !plan.GetChanged() {
		return errors.Join(r.printRestored(plan, summary, false), r.restoreProxies(ctx, b.State),
			r.restoreUsers(ctx, b.State.Users()))
	}
	gone := ""
	if names := plan.GetRemoved(); len(names) > 0 {
		gone = ". It will also stop monitoring " + render.Printable(strings.Join(names, ", "))
	}
	if err := r.Console.Confirm(r.Yes, "restore %s, taken at %s, with all masters paused%s", summary, summary.TakenAt,
		gone); err != nil {
		return err
	}
	if !r.Yes {
		now, err := r.validate(ctx, data)
		if err != nil {
			return err
		}
		if !slices.Equal(now.GetRemoved(), plan.GetRemoved()) {
			return preview.Outdatedf("the restore would now remove other masters")
		}
	}
	done, err := r.sendBackup(ctx, data, false)
	// The connection broke, and no node confirmed that nothing changed.
	if status.Code(err) == codes.Unavailable && client.MayBeApplied(err) {
		return exit.With(exit.Unknown, errors.New(exit.Message(err)))
	}
	if err != nil {
		return err
	}
	return errors.Join(r.printRestored(done, summary, false), r.restoreProxies(ctx, b.State),
		r.restoreUsers(ctx, b.State.Users()))
}

// noteZoneMap prints the zone map of a backup on stderr, if it has one.
func (r *Restorer) noteZoneMap(zones []raftfsm.MappedZone) {
	var entries []string
	for _, z := range zones {
		entries = append(entries, fmt.Sprintf("%s (%s)", z.Name, strings.Join(z.Patterns, " ")))
	}
	if len(entries) > 0 {
		r.Console.Noticef("the restore replaces the zone map with: %s", render.Printable(strings.Join(entries, ", ")))
	}
}

// printRestored prints the outcome of a restore. If the restore changes anything, it also notes on
// stderr which masters are removed and how to resume the others.
func (r *Restorer) printRestored(m *sentinelv1.RestoreBackupResponse, summary summaryJSON, dryRun bool) error {
	done := "restored"
	if dryRun {
		done = "would be restored"
	}
	if m.GetChanged() {
		if names := m.GetRemoved(); len(names) > 0 {
			r.Console.Noticef("masters that the restore removes: %s", render.Printable(strings.Join(names, ", ")))
		}
		if dryRun {
			r.Console.Noticef(
				"the masters would stay paused until you run sentinelctl resume NAME or sentinelctl resume --all",
			)
		} else {
			r.Console.Noticef(
				"the masters are paused; check them with sentinelctl masters and sentinelctl explain, then run sentinelctl resume NAME or sentinelctl resume --all",
			)
		}
	}
	return r.Console.PrintChange(m, fmt.Sprintf("%s: %s", done, summary),
		"the cluster was already restored from this backup; nothing was changed")
}

// sendBackup uploads a backup, which the cluster restores, or only validates if validate is set.
// The time limit is one request timeout, plus one for each full MiB.
func (r *Restorer) sendBackup(
	ctx context.Context,
	data []byte,
	validate bool,
) (*sentinelv1.RestoreBackupResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Timeout*time.Duration(1+len(data)>>20))
	defer cancel()
	stream, err := r.API.RestoreBackup(ctx)
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(data, chunkSize) {
		if stream.Send(&sentinelv1.RestoreBackupRequest{
			Replace: r.Replace, ValidateOnly: validate, Data: part,
		}) != nil {
			break // CloseAndRecv returns the reason.
		}
	}
	return stream.CloseAndRecv()
}

// restoreProxies adds the backup's proxies that the cluster does not have. It skips proxies whose
// master is not in the backup, and keeps any existing proxy on the same port.
func (r *Restorer) restoreProxies(ctx context.Context, backup *raftfsm.State) error {
	var errs []error
	for _, p := range backup.Proxies() {
		if _, known := backup.Master(p.Name); !known {
			continue
		}
		resp, err := r.API.AddProxy(ctx, &sentinelv1.AddProxyRequest{
			Proxy: &sentinelv1.Proxy{Name: p.Name, Host: p.Host, Port: uint32(p.Port), To: p.To},
		})
		switch {
		case status.Code(err) == codes.AlreadyExists:
			r.Console.Noticef("proxy %s was not restored: %s", p, exit.Message(err))
		case err != nil:
			errs = append(errs, fmt.Errorf("proxy %s: %s", p, exit.Message(err)))
		case resp.GetChanged():
			r.Console.Noticef("restored proxy %s",
				strings.Join(append([]string{p.String()}, resp.GetWarnings()...), "; "))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return exit.With(exit.Failed,
		fmt.Errorf("the masters were restored, but some proxies were not: %w; see sentinelctl proxy add",
			errors.Join(errs...)))
}

// restoreUsers adds the backup's users that the cluster does not have. A default user without a
// password counts as missing, unless a configuration file defines it. The default user is restored
// last, because unauthenticated requests are refused from then on.
func (r *Restorer) restoreUsers(ctx context.Context, users []raftfsm.User) error {
	if len(users) == 0 {
		return nil
	}
	all, err := r.API.ListUsers(ctx, &sentinelv1.ListUsersRequest{})
	if err != nil {
		return usersNotRestoredError(err)
	}
	stays := map[string]bool{}
	for _, u := range all.GetUsers() {
		stays[u.GetName()] = u.GetName() != acl.DefaultUser || u.GetFromFile() ||
			!slices.Contains(strings.Fields(u.GetRules()), "nopass")
	}
	users = slices.DeleteFunc(slices.Clone(users), func(u raftfsm.User) bool { return stays[u.Name] })
	if i := slices.IndexFunc(users, func(u raftfsm.User) bool { return u.Name == acl.DefaultUser }); i >= 0 {
		last := users[i]
		users = append(slices.Delete(users, i, i+1), last)
	}
	for _, u := range users {
		rules := append([]string{"reset"}, strings.Fields(strings.TrimPrefix(u.Line, "user "+u.Name+" "))...)
		_, err := r.API.SetUser(ctx, &sentinelv1.SetUserRequest{Name: u.Name, Rules: rules})
		if err != nil {
			return usersNotRestoredError(err)
		}
		r.Console.Noticef("restored user %s", u.Name)
	}
	return nil
}

func usersNotRestoredError(err error) error {
	return exit.With(exit.Code(err, true, false),
		errors.New("the masters were restored, but some users were not: "+exit.Message(err)+"; repeat the command"))
}
