package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// These are user IDs for nodes. They need no accounts.
const rootUser, firstUser, secondUser = 0, 60001, 60002

// usersLab runs nodes on loopback as different users.
type usersLab struct {
	*lab.Lab
	t *testing.T
}

func newUsersLab(t *testing.T) usersLab {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("running nodes as other users needs root")
	}
	schedule(t)
	return usersLab{lab.ForTest(t), t}
}

func (l usersLab) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// start starts a node that joins the cluster of a member, or founds a cluster if member is nil.
func (l usersLab) start(user int, member *lab.Node, config ...string) *lab.Node {
	l.t.Helper()
	if member != nil {
		config = append(config, "cluster-peers "+member.GRPCAddr(), "bootstrap-expect 0")
	}
	n, err := l.NewNode(launcher.NodeOptions{Binary: paths.node, Config: config})
	l.must(err)
	// The capability lets the user reach the test's private directories.
	l.must(n.Via("setpriv", fmt.Sprint("--reuid=", user), "--inh-caps=+dac_override", "--ambient-caps=+dac_override"))
	l.must(n.Start(l.t.Context()))
	return n
}

func (l usersLab) awaitVoters(n *lab.Node, want int) {
	l.t.Helper()
	lab.Poll.For(l.t, fmt.Sprintf("%s has %d voters", n.Name(), want), func(ctx context.Context) error {
		voters, err := n.Voters(ctx)
		if err == nil && len(voters) != want {
			err = fmt.Errorf("the voters are %v", voters)
		}
		return err
	})
}

func (l usersLab) awaitRefusal(n *lab.Node) {
	l.t.Helper()
	const advice = "run them as one user, or give every node the same cluster-secret-file"
	lab.Poll.For(l.t, n.Name()+" reports the refusal", func(context.Context) error {
		if log := n.Log(1 << 16); !strings.Contains(log, advice) {
			return fmt.Errorf("the log is:\n%s", log)
		}
		return nil
	})
}

// TestNodesWithoutASecretRefuseOtherUsers checks that a node of another local user cannot join, which would give it
// the stored secrets. A node does not connect to the node of another user either, even if that node accepts it.
func TestNodesWithoutASecretRefuseOtherUsers(t *testing.T) {
	tier.Extended(t)
	l := newUsersLab(t)
	founder := l.start(firstUser, nil)
	l.awaitVoters(founder, 1)
	l.awaitRefusal(l.start(secondUser, founder))
	l.awaitRefusal(l.start(rootUser, founder))
	l.awaitVoters(l.start(firstUser, founder), 2)

	l.must(founder.Restart(t.Context()))
	l.awaitRefusal(l.start(secondUser, founder))
	l.awaitVoters(founder, 2)
}

// TestExistingMembersOfOtherUsersStay starts nodes of two users with data directories that have no record of the
// users, as v0.16.0 leaves them. They must keep their cluster, and refuse a third user.
func TestExistingMembersOfOtherUsersStay(t *testing.T) {
	tier.Extended(t)
	l := newUsersLab(t)
	secret := filepath.Join(l.Dir(), "secret")
	l.must(os.WriteFile(secret, []byte("a-secret-that-is-long-enough-for-a-cluster"), 0o600))
	line := "cluster-secret-file " + secret
	founder := l.start(rootUser, nil, line)
	nodes := []*lab.Node{founder, l.start(rootUser, founder, line), l.start(firstUser, founder, line)}
	l.awaitVoters(nodes[2], 3)

	for range 2 { // The second start uses the record.
		l.must(lab.Each(nodes, func(n *lab.Node) error { return n.Stop() }))
		for i, n := range nodes {
			if i == 2 { // The node of the other user returns only after the majority has a leader.
				lab.Poll.For(t, "the majority has a leader", func(ctx context.Context) error {
					_, err := (&lab.Cluster{Nodes: nodes[:2]}).Leader(ctx)
					return err
				})
			}
			config, err := os.ReadFile(n.ConfigPath())
			l.must(err)
			l.must(n.WriteConfig([]byte(strings.ReplaceAll(string(config), line, ""))))
			l.must(n.Start(t.Context()))
		}
		lab.Poll.For(t, "the nodes have a leader, and have recorded the users", func(ctx context.Context) error {
			if _, err := os.Stat(filepath.Join(founder.Dir(), "data", ".peer-users")); err != nil {
				return err
			}
			return (&lab.Cluster{Nodes: nodes}).Formed(ctx)
		})
		stranger := l.start(secondUser, founder)
		l.awaitRefusal(stranger)
		l.must(stranger.Stop())
	}
}
