package api

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/raftsentinel/raftsentinel/api/access"
	"github.com/raftsentinel/raftsentinel/api/apierror"
	"github.com/raftsentinel/raftsentinel/api/change"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	raftlogv1 "github.com/raftsentinel/raftsentinel/proto/raftlog/v1"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// clusterUsers returns the users in the replicated state. A user whose rules this version cannot
// parse is disabled instead of omitted, because an omitted default user would need no password.
func clusterUsers(st *raftfsm.State) acl.Users {
	var users []acl.User
	for _, u := range st.Users() {
		read, err := acl.Parse(u.Line)
		user, is := read.Get(u.Name)
		if err != nil || !is || !read.Defines(u.Name) {
			user = acl.New(u.Name)
		}
		users = append(users, user)
	}
	return acl.Users{}.With(users...)
}

// userManager changes the cluster's users and keeps the node's [access.Gate] up to date.
type userManager struct {
	node      Node
	access    *access.Gate
	usersFile func() string
	reader    *stateReader
	committer *committer
	// shared holds the cluster users that were last passed to access.
	shared struct {
		sync.Mutex
		users []raftfsm.User
	}
}

// ListUsers lists the users of this node, from its own files and from the cluster.
func (s *adminService) ListUsers(context.Context, *sentinelv1.ListUsersRequest) (*sentinelv1.ListUsersResponse, error) {
	st := s.node.State()
	out := &sentinelv1.ListUsersResponse{ClusterId: st.Cluster().PublicID, Revision: st.Index()}
	users := s.access.Users()
	for _, name := range users.Names() {
		u, _ := users.Get(name)
		out.Users = append(out.Users, s.users.userMessage(u))
	}
	return out, nil
}

// userMessage converts an ACL user to its API message. Rules is the user's ACL line without "user
// NAME", and FromFile reports whether this node's own files define the user.
func (um *userManager) userMessage(u acl.User) *sentinelv1.User {
	return &sentinelv1.User{
		Name: u.Name, Rules: strings.TrimPrefix(u.String(), "user "+u.Name+" "), FromFile: um.access.IsFileUser(u.Name),
	}
}

// SetUser creates a cluster user, or applies ACL rules on top of an existing user's rules. It
// refuses a user that is defined in this node's own files.
func (s *adminService) SetUser(
	ctx context.Context,
	req *sentinelv1.SetUserRequest,
) (*sentinelv1.SetUserResponse, error) {
	return change.RetryStale(func() (*sentinelv1.SetUserResponse, error) { return s.users.setUser(ctx, req) })
}

// setUser commits a cluster user with the request's rules added, and applies it on this node before
// it returns. It refuses a user from this node's own files. SetUser retries it after a revision
// mismatch.
func (um *userManager) setUser(
	ctx context.Context,
	req *sentinelv1.SetUserRequest,
) (*sentinelv1.SetUserResponse, error) {
	name := req.GetName()
	if err := acl.CheckName(name); err != nil {
		return nil, apierror.Invalid("%v", err)
	}
	if err := um.checkNotFileUser(name); err != nil {
		return nil, err
	}
	base, err := um.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	if err := requireCredentials(ctx, base, "change users"); err != nil {
		return nil, err
	}
	shared := clusterUsers(base)
	u, _ := shared.Get(name)
	if !shared.Defines(name) && name != acl.DefaultUser {
		u = acl.New(name)
	}
	next, err := u.With(req.GetRules()...)
	if err != nil {
		return nil, apierror.Invalid("%v", err)
	}
	out, err := um.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{
			Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: name, Line: next.String()}},
		},
		ValidateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	um.SyncUsers()
	um.committer.LogChange(ctx, "set user "+name, "", out, req.GetValidateOnly())
	return &sentinelv1.SetUserResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed, User: um.userMessage(next),
	}, nil
}

// RemoveUser removes a cluster user. It refuses the default user and users that are defined in this
// node's own files. An unknown name is not an error.
func (s *adminService) RemoveUser(
	ctx context.Context,
	req *sentinelv1.RemoveUserRequest,
) (*sentinelv1.RemoveUserResponse, error) {
	if req.GetName() == acl.DefaultUser {
		return nil, apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED,
			"the default user cannot be removed, because the cluster would then accept clients without a password; "+
				"nothing was changed. To disable the user, first create another administrator, then run: sentinelctl user set default off")
	}
	return change.RetryStale(func() (*sentinelv1.RemoveUserResponse, error) { return s.users.removeUser(ctx, req) })
}

// removeUser commits the removal of a cluster user and applies it on this node before it returns.
// It refuses a user from this node's own files. RemoveUser retries it after a revision mismatch.
func (um *userManager) removeUser(
	ctx context.Context,
	req *sentinelv1.RemoveUserRequest,
) (*sentinelv1.RemoveUserResponse, error) {
	if err := um.checkNotFileUser(req.GetName()); err != nil {
		return nil, err
	}
	base, err := um.reader.readForChange(ctx)
	if err != nil {
		return nil, err
	}
	if err := requireCredentials(ctx, base, "change users"); err != nil {
		return nil, err
	}
	out, err := um.committer.Commit(ctx, base, change.Request{
		Command: &raftlogv1.Command{
			Op: &raftlogv1.Command_SetUser{SetUser: &raftlogv1.SetUser{Name: req.GetName()}},
		},
		ValidateOnly: req.GetValidateOnly(),
	})
	if err != nil {
		return nil, err
	}
	um.SyncUsers()
	um.committer.LogChange(ctx, "remove user "+req.GetName(), "", out, req.GetValidateOnly())
	return &sentinelv1.RemoveUserResponse{
		ClusterId: out.State.Cluster().PublicID, Revision: out.Index, Changed: out.Changed,
	}, nil
}

// SyncUsers passes the users in the node's current state to the gate. It is called after every
// state change, and before a change of users is acknowledged. It reads the state while holding the
// lock, so a delayed call cannot bring back a user that has been removed.
func (um *userManager) SyncUsers() {
	um.shared.Lock()
	defer um.shared.Unlock()
	if st := um.node.State(); !um.access.UsersLoaded() || !slices.Equal(st.Users(), um.shared.users) {
		um.shared.users = st.Users()
		um.access.SetClusterUsers(clusterUsers(st))
	}
}

// checkNotFileUser refuses to change a user that is defined in this node's own files.
func (um *userManager) checkNotFileUser(name string) error {
	if !um.access.IsFileUser(name) {
		return nil
	}
	file := "this node's configuration file or ACL file"
	if um.usersFile != nil {
		file = cmp.Or(um.usersFile(), file)
	}
	return apierror.New(codes.FailedPrecondition, sentinelv1.ErrorReason_ERROR_REASON_UNSPECIFIED,
		"user %s is defined in %s; change it there and reload the file (ACL LOAD or SIGHUP)", apierror.Echo(name), file)
}
