package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

const unrelatedKeys = 70

// An unrelated master takes over the address of a replica. It keeps its keys until an operator runs one of the two
// commands of the finding.
func TestUnrelatedMasterAtAReplicasAddressKeepsItsKeys(t *testing.T) {
	tier.Extended(t)
	l := newLab(t)
	t.Run("forget the address", func(t *testing.T) {
		s, unrelated, commands := l.in(t).newGroupWithReusedAddress("forget")
		s.paste(commands[0])
		s.waitFindingGone("address_reused")
		s.must(checkUnrelatedKeys(t.Context(), unrelated))
	})
	t.Run("make the server a replica", func(t *testing.T) {
		s, unrelated, commands := l.in(t).newGroupWithReusedAddress("attach")
		s.paste(commands[1])
		s.waitFindingGone("address_reused")
		s.waitSettled(s.Servers[0])
		s.must(checkFilled(t.Context(), unrelated))
	})
}

// newGroupWithReusedAddress starts a group, and replaces its replica with a master that has other keys. It checks
// that the cluster ignores that server, and returns the commands of the finding.
func (l *testLab) newGroupWithReusedAddress(name string) (s *group, unrelated *server, commands []string) {
	l.t.Helper()
	ctx := l.t.Context()
	s = l.newGroup(name, groupOptions{replicas: 1})
	s.fill(s.Servers[0])
	unrelated = s.Servers[1]
	config, err := unrelated.Info(ctx, "server", "config_file")
	s.must(err)
	s.must(unrelated.Kill())

	source := l.emptyGroup(name + "-source")
	owner := source.add(launcher.RedisOptions{Name: name + "-source"})
	s.must(source.Start(ctx))
	for n := range unrelatedKeys {
		s.must(owner.Client.Set(ctx, fmt.Sprint("unrelated-", n), n, 0).Err())
	}
	source.save(owner)
	s.must(os.Rename(filepath.Join(owner.Dir(), "dump.rdb"), filepath.Join(unrelated.Dir(), "dump.rdb")))
	s.must(removeReplicaOf(config))
	s.must(unrelated.Restart(ctx))

	finding := s.waitFinding("address_reused", name, unrelated.At)
	s.must(checkUnrelatedKeys(ctx, unrelated))
	listed, err := l.client(l.leader().Addr(), "").Do(ctx, "SENTINEL", "REPLICAS", name).Result()
	if err != nil || !strings.Contains(fmt.Sprint(listed), "s_down") {
		l.t.Errorf("SENTINEL REPLICAS returned %v, %v; want the flag s_down", listed, err)
	}
	return s, unrelated, finding.GetCommands()
}

// removeReplicaOf removes the replicaof directive from a configuration file.
func removeReplicaOf(path string) error {
	config, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.ReplaceAll(string(config), "\nreplicaof ", "\n# replicaof ")), 0o600)
}

// checkUnrelatedKeys returns an error unless a server has exactly as many keys as the unrelated master had.
func checkUnrelatedKeys(ctx context.Context, v *server) error {
	if keys, err := v.Client.DBSize(ctx).Result(); err != nil || keys != unrelatedKeys {
		return fmt.Errorf("%s has %d keys, %w; want its own %d keys", v.Name(), keys, err, unrelatedKeys)
	}
	return nil
}
