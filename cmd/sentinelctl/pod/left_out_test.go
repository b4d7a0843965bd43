package pod

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// group returns the master of the volume as the nodes would, if they did not know the volume's pod.
func (v *volume) group() *sentinelv1.Master {
	return &sentinelv1.Master{
		Address: &sentinelv1.Address{Host: v.recorded.MasterHost, Port: uint32(v.recorded.MasterPort)},
	}
}

func TestVolumeStaysAheadAfterTheMasterForgetsItsHistory(t *testing.T) {
	v := newVolume(t)
	t.Setenv("REDIS_CONF", fmt.Sprintf("appendonly yes\ndir %q", v.server.Dir()))
	hooks := &Hooks{TLSConfig: func(string) (*tls.Config, error) { return nil, nil }}
	master := redis.NewClient(&redis.Options{Addr: client.HostPort(v.group().GetAddress())})
	defer func() { _ = master.Close() }()
	v.must(v.files.writePosition(&position{ReplID: "old", Offset: 129}))

	for _, published := range []*position{{ReplID: "old", Offset: 70}, {ReplID: "unrelated"}} {
		v.must(publishPosition(t.Context(), master, published))
		err := hooks.checkNotAhead(t.Context(), v.group(), "pod")
		if err == nil || !strings.Contains(err.Error(), "never received") {
			t.Errorf("with the master at %+v: got %v; want the volume to be protected", published, err)
		}
	}
}

func TestUnknownReplicaIsReadyOnlyIfItReplicatesFromTheMaster(t *testing.T) {
	v := newVolume(t)
	hooks, self := &Hooks{}, &sentinelv1.Address{Host: "pod", Port: 6379}
	v.must(hooks.checkNotLeftOut(t.Context(), v.group(), self, v.client))

	other := &sentinelv1.Master{Address: &sentinelv1.Address{Host: "other", Port: 6379}}
	err := hooks.checkNotLeftOut(t.Context(), other, self, v.client)
	if err == nil || !strings.Contains(err.Error(), "a replica of another pod") {
		t.Errorf("got %v; want a failure that reports the wrong master", err)
	}
}
