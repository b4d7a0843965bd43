package rotate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/redisacl"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// removal is the second step of a rotation.
type removal struct {
	*Rotation
	// oldHash is the ACL rule of the password to remove. It is empty if the user has only the new password.
	oldHash string
	// wasPresent is set if an instance had that password when the command started.
	wasPresent bool
	// hasOtherPasswords is set if the user has a password besides the new one in the end.
	hasOtherPasswords bool
}

// Finish removes the old password.
func (r *Rotation) Finish(ctx context.Context) error {
	if err := r.readNewPassword(ctx); err != nil {
		return err
	}
	f := &removal{Rotation: r}
	if r.OldPasswordFile != "" {
		old, err := r.readPasswordFile("--old-password-file", r.OldPasswordFile)
		if err != nil {
			return err
		}
		if old == r.password {
			return exit.Usagef("the old and the new password are the same")
		}
		f.oldHash = redisacl.HashRule(old)
	}
	if err := r.run(ctx, f.prepare); err != nil {
		return err
	}
	if f.wasPresent {
		if err := f.confirm(); err != nil {
			return err
		}
	}
	if err := r.run(ctx, f.remove, f.checkRemoved); err != nil {
		return err
	}
	r.result.Finished = true
	if f.wasPresent || !f.hasOtherPasswords { // A wrong --old-password-file finishes nothing.
		r.Session.RecordRotation(ctx, r.Name, r.Account, true)
	}
	if !f.wasPresent && r.OldPasswordFile != "" {
		r.Console.NoteStrayText()
		return r.print(
			fmt.Sprintf("nothing was removed, because Redis user %s does not have the password in %s on any "+
				"instance of %s. Unless an earlier run has removed it, check that file", r.Account, r.OldPasswordFile, r.Name),
		)
	}
	if !f.wasPresent {
		return r.print(fmt.Sprintf("no instance of %s has the old password of Redis user %s", r.Name, r.Account))
	}
	return r.print(fmt.Sprintf("removed the old password of Redis user %s from %s of %s",
		r.Account, text.Count(len(r.result.Instances), "instance"), r.Name))
}

// otherPasswords returns the hashes of the user's passwords on all instances, except the new password.
func (f *removal) otherPasswords(g *group) (hashes []string) {
	for _, in := range g.instances {
		hashes = append(hashes, in.rules.Hashes()...)
	}
	slices.Sort(hashes)
	return slices.DeleteFunc(slices.Compact(hashes), func(hash string) bool { return hash == f.newHash() })
}

// prepare checks that the rotation can finish, and identifies the old password.
func (f *removal) prepare(ctx context.Context, g *group) error {
	if err := f.checkStarted(ctx, g); err != nil {
		return err
	}
	others := f.otherPasswords(g)
	if f.oldHash == "" && len(others) > 1 {
		return refusef("Redis user %s has %d passwords besides the new one; "+
			"specify the password to remove with --old-password-file FILE", g.account, len(others))
	}
	if f.oldHash == "" && len(others) == 1 {
		f.oldHash = others[0]
	}
	f.wasPresent = slices.Contains(others, f.oldHash)
	f.warnAboutSaving(g)
	return f.warnAboutUnmanagedReplicas(ctx, g)
}

// confirm asks about the users of the old password that the command cannot see.
func (f *removal) confirm() error {
	if !f.Yes {
		f.Console.Noticef(
			"make sure that the following have the new password, because this command cannot check them:\n"+
				"  - applications that authenticate as Redis user %s\n"+
				"  - standalone proxies, in their --redis-password-file\n"+
				"  - the command line of each Redis server, such as --masterauth, --requirepass and --user",
			f.Account,
		)
	}
	f.noteBackupTimer()
	return f.Console.Confirm(
		f.Yes,
		"remove the old password of Redis user %s from every instance of %s",
		f.Account,
		f.Name,
	)
}

// remove checks the group again, because the confirmation may have taken long. It then removes the old password.
func (f *removal) remove(ctx context.Context, g *group) error {
	if err := f.checkStarted(ctx, g); err != nil {
		return err
	}
	if err := f.checkNothingWithheld(ctx, g); err != nil {
		return err
	}
	// The first step may have failed to save, and only another attempt can show that.
	err := g.saveUsers(ctx)
	for _, in := range g.replicationClients() {
		if in.aclFile != "" {
			err = errors.Join(err, in.saveSettings(ctx))
		}
	}
	if err != nil {
		return refusef("an instance could not save the new password, and would lose it in a restart: %v", err)
	}
	err = f.changeUser(ctx, g, func(in *instance) []string {
		if !in.hasPassword(f.oldHash) {
			return nil
		}
		return []string{"!" + strings.TrimPrefix(f.oldHash, "#")}
	})
	if err != nil {
		return err
	}
	f.hasBegun = true
	for _, in := range g.instances {
		err = errors.Join(err, in.saveUsers(ctx), f.replaceRequirePass(ctx, g, in))
	}
	return err
}

// replaceRequirePass updates and saves requirepass, which keeps a password that ACL SETUSER has removed.
func (f *removal) replaceRequirePass(ctx context.Context, g *group, in *instance) error {
	if !g.rotatesRequirePass(in) {
		return nil
	}
	if !in.hasPassword(redisacl.HashRule(in.requirePass)) {
		if len(in.rules.Hashes()) > 1 {
			f.warnf("requirepass on %s still has a removed password, because setting it would remove the user's "+
				"other passwords. Redis ignores it while the saved users include default", in)
			return nil
		}
		if _, err := in.do(ctx, "CONFIG", "SET", "requirepass", f.password); err != nil {
			return err
		}
	}
	return in.saveSettings(ctx)
}

// checkRemoved fails if the old password is back, as after a restart or on a new replica.
func (f *removal) checkRemoved(_ context.Context, g *group) error {
	if with := g.filter(func(in *instance) bool { return in.hasPassword(f.oldHash) }); len(with) > 0 {
		return exit.Failedf("Redis user %s has the old password again on %s", g.account, join(with))
	}
	if others := f.otherPasswords(g); len(others) > 0 {
		f.hasOtherPasswords = true
		f.warnf("Redis user %s still has %s besides the new one", g.account, text.Count(len(others), "password"))
	}
	return nil
}
