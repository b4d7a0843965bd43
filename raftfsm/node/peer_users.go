package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftsentinel/raftsentinel/internal/atomicfile"
	"github.com/raftsentinel/raftsentinel/internal/sockowner"
	"github.com/raftsentinel/raftsentinel/raftfsm/node/link"
	"github.com/raftsentinel/raftsentinel/raftfsm/timing"
)

// peerUsersName is the file that lists the other users whose nodes this node accepts. It is hidden, because it is
// not part of the node's state.
const peerUsersName = ".peer-users"

// peerUsers decides which local users may run the other nodes, if there is no cluster secret. These are root and
// this node's own user.
//
// Releases up to v0.16.0 accepted every user, and their clusters must keep working. A node that such a release has
// left accepts every user until it has seen who runs each member, and from then on also those users.
type peerUsers struct {
	o   *Options
	log *slog.Logger
	// verifiable is false if the system does not report the owners of sockets.
	verifiable bool
	// unrecorded is true if the node needs the file, but has started without it.
	unrecorded bool
	// others holds the user IDs of the file. It is nil while every user is accepted.
	others atomic.Pointer[[]int]
}

// loadPeerUsers reads the accepted users from the data directory. isMember is true if the node has a cluster.
func loadPeerUsers(o *Options, isMember bool, log *slog.Logger) *peerUsers {
	_, err := sockowner.Listener(o.RaftListener.Addr())
	u := &peerUsers{o: o, log: log, verifiable: err == nil}
	needed := o.Secret.IsZero()
	if needed && !u.verifiable {
		log.Warn("cannot check which user runs another node, so any local user can connect as a node and get the "+
			"stored passwords; give every node the same cluster-secret-file", "error", err)
	}
	var others []int
	if o.Dir == "" { // The node keeps its state in memory.
		u.others.Store(&others)
		return u
	}
	content, err := os.ReadFile(u.path())
	if err == nil {
		err = json.Unmarshal(content, &others)
	}
	if errors.Is(err, os.ErrNotExist) {
		u.unrecorded = needed && u.verifiable
	} else if err != nil {
		others = nil
		log.Warn("file not read; nodes of other users need a cluster-secret-file", "file", u.path(), "error", err)
	}
	if !u.unrecorded || !isMember {
		u.others.Store(&others)
	}
	return u
}

func (u *peerUsers) path() string { return filepath.Join(u.o.Dir, peerUsersName) }

// check returns an error unless an accepted user owns the other end of conn.
func (u *peerUsers) check(conn net.Conn) error {
	others := u.others.Load()
	if !u.verifiable || others == nil {
		return nil
	}
	uid, err := sockowner.Peer(conn)
	if err != nil {
		return fmt.Errorf("without a cluster-secret-file, the user of the other node must be known: %w", err)
	}
	if !isOwnUserOrRoot(uid) && !slices.Contains(*others, uid) {
		return link.RefuseUser(os.Geteuid(), uid)
	}
	return nil
}

func isOwnUserOrRoot(uid int) bool { return uid == 0 || uid == os.Geteuid() }

// record writes the file if it is missing. If every user is still accepted, record first waits until it knows the
// users of all members.
func (u *peerUsers) record(ctx context.Context, r *raft.Raft) {
	if u == nil || !u.unrecorded {
		return
	}
	others := []int{}
	if u.others.Load() == nil {
		if others = awaitUsersOfMembers(ctx, r); ctx.Err() != nil {
			return
		}
		u.others.Store(&others)
	}
	if len(others) > 0 {
		u.log.Warn("members run as other users, which can still connect as nodes and get the stored passwords; "+
			"give every node the same cluster-secret-file", "user_ids", others)
	}
	err := atomicfile.Write(u.path(), u.path()+".tmp", func(w io.Writer) error {
		return json.NewEncoder(w).Encode(others)
	})
	if err != nil {
		u.log.Warn("file not written; the next start tries again", "file", u.path(), "error", err)
	}
}

// awaitUsersOfMembers returns the users that run the members, except root and this node's own user. It waits for
// members that are down, because they could never return otherwise. The result is incomplete if ctx is done.
func awaitUsersOfMembers(ctx context.Context, r *raft.Raft) []int {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	users, seen := []int{}, map[raft.ServerID]bool{}
	for {
		// Without a leader, this node's list of members may be outdated.
		_, leader := r.LeaderWithID()
		complete := leader != ""
		for _, member := range r.GetConfiguration().Configuration().Servers {
			if seen[member.ID] {
				continue
			}
			uid, err := listeningUser(ctx, string(member.Address))
			if err != nil {
				complete = false
				continue
			}
			seen[member.ID] = true
			if !isOwnUserOrRoot(uid) && !slices.Contains(users, uid) {
				users = append(users, uid)
			}
		}
		if complete {
			return users
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return users
		}
	}
}

// listeningUser returns the user that receives the connections to HOST:PORT. It connects, because a host name may
// have several addresses.
func listeningUser(ctx context.Context, address string) (int, error) {
	conn, err := (&net.Dialer{Timeout: timing.Query}).DialContext(ctx, "tcp", address)
	if err != nil {
		return 0, err
	}
	defer func() { _ = conn.Close() }()
	return sockowner.Listener(conn.RemoteAddr())
}
