package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftsentinel/raftsentinel/test/docs"
	"github.com/raftsentinel/raftsentinel/test/tier"
)

// The tests in this file run the setups of the page about data safety, and then restart the master without
// its data.

func dataSafetySetup(t *testing.T, heading string) string {
	t.Helper()
	tier.Extended(t)
	return docs.CodeBlocks(t, "../../docs/concepts/data-safety.md", heading, 1)[0]
}

func TestCacheSetupResyncsFromAnEmptyMaster(t *testing.T) {
	setup := dataSafetySetup(t, "A cache")
	s := guideLab{newLab(t).newGroup("mymaster", groupOptions{downAfter: time.Minute})}
	s.run(setup)
	master := s.Servers[0]
	s.fill(master)
	s.must(master.Kill())
	s.restartEmpty(master)
	for _, replica := range s.Servers[1:] {
		s.eventually(replica.At+" is empty", waitLimit, func(ctx context.Context) error {
			keys, err := replica.Client.DBSize(ctx).Result()
			if err == nil && keys > 0 {
				err = fmt.Errorf("it has %d keys", keys)
			}
			return err
		})
	}
	s.waitSettled(master)
}

func TestDefaultSetupKeepsTheDataOfAnEmptyMaster(t *testing.T) {
	setup := dataSafetySetup(t, "The default")
	s := guideLab{newLab(t).newGroup("mymaster", groupOptions{config: defaultResyncConfig, downAfter: time.Minute})}
	master := s.Servers[0]
	s.fill(master)
	s.waitDataKnown(master)
	s.run(setup)
	s.must(master.Kill())
	s.restartEmpty(master)
	s.must(checkFilled(t.Context(), s.waitNewMaster(master)))
}

func TestLosslessSetupKeepsEveryAcknowledgedWrite(t *testing.T) {
	setup := dataSafetySetup(t, "No acknowledged write lost")
	l := newLabOn(t, []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"})
	s, proxy := &syncGroup{group: l.startSafeGroup("mymaster")}, l.newProxyClient()
	guideLab{s.group}.run(strings.ReplaceAll(setup, "6400", proxy.port()))
	master := s.Servers[0]
	s.waitMembers(s.Servers[1:]...)
	w := s.writeThrough(proxy)
	s.must(master.Kill())
	s.restartEmpty(master)
	s.finish(w, s.waitNewMaster(master))
	s.checkGuaranteed()
}
