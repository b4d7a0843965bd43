package upgrade

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// group is a master with two replicas, whose master is killed repeatedly.
type group struct {
	*lab.Group
	// masters are the servers that reported the master role, in order.
	masters []*lab.Server
}

// master returns the most recent master.
func (s *group) master() *lab.Server { return s.masters[len(s.masters)-1] }

// revive waits until a replica has replaced the killed master, restarts the old master, and waits
// until both other servers replicate from the new one.
func (s *group) revive(ctx context.Context) error {
	var promoted *lab.Server
	err := lab.Poll.Until(ctx, func(ctx context.Context) (err error) {
		promoted, err = s.Promoted(ctx, s.master())
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	s.masters = append(s.masters, promoted)
	if err := s.Start(ctx); err != nil {
		return err
	}
	return lab.Poll.Until(ctx, func(ctx context.Context) error {
		master, err := s.Intact(ctx)
		if err == nil && master != promoted {
			err = fmt.Errorf("%s: the master is %s, want %s", s.Name, master.At, promoted.At)
		}
		return err
	})
}

// application writes to a group. Once a second and after an error, it looks up the master at the
// next node.
type application struct {
	*writer.Writer
	group *group
	nodes []*node

	// These fields belong to the writer's goroutine.
	lookUps int
	master  *lab.Server
	expires time.Time

	mu sync.Mutex
	// seen has all addresses that nodes have returned.
	seen map[string]bool
}

func startApplication(ctx context.Context, s *group, nodes []*node) *application {
	a := &application{group: s, nodes: nodes, seen: map[string]bool{}}
	a.Writer = writer.Start(ctx, writer.Options{Prefix: "written", Interval: 5 * time.Millisecond}, a.send)
	return a
}

func (a *application) send(ctx context.Context, w *writer.Write) error {
	if time.Now().After(a.expires) {
		a.lookUps++
		at, err := lab.LookUp(ctx, a.nodes[a.lookUps%len(a.nodes)].Client, a.group.Name)
		if err != nil {
			return err
		}
		a.mu.Lock()
		a.seen[at] = true
		a.mu.Unlock()
		if a.master = a.group.Server(at); a.master == nil {
			return fmt.Errorf("%s is not a server of %s", at, a.group.Name)
		}
		a.expires = time.Now().Add(time.Second)
	}
	err := writer.To(a.master.Client)(ctx, w)
	if err != nil {
		a.expires = time.Time{}
	}
	return err
}
