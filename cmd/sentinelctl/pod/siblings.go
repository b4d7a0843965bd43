package pod

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/detector"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// siblingTimeout is how long a probe waits for the replies of the other pods, and siblingWait is how long a
// registration is postponed for a pod that has not started.
const siblingTimeout, siblingWait = time.Second, 2 * time.Minute

// A pod publishes its position as one more word in a setting of its Redis. Every version can change that setting at run
// time, and ignores the words that it does not know.
const positionSetting, positionPrefix = "ignore-warnings", "sentineld-position:"

var errNotPublished = errors.New("it has not reported its replication offset yet")

// sibling is a pod of the group, as another pod sees it.
type sibling struct {
	addr *sentinelv1.Address
	// info is nil if the pod does not respond, and position is nil if it is unknown.
	info     *detector.Info
	position *position
	// err is why one of them could not be read.
	err error
}

func (p sibling) isMaster() bool { return p.info != nil && p.info.Role == raftfsm.RoleMaster }

// currentPosition returns the position of a pod that has a role as its INFO reports it, because a pod without an AOF
// records none. For any other pod, it returns the recorded position.
func (p sibling) currentPosition() *position {
	if p.info != nil && !p.info.ReplicatesFromUnusedAddr() {
		return nextPosition(p.position, p.info)
	}
	return p.position
}

// readSiblings reads the pods at the given addresses.
func (h *Hooks) readSiblings(ctx context.Context, addrs []*sentinelv1.Address) []sibling {
	ctx, cancel := context.WithTimeout(ctx, siblingTimeout)
	defer cancel()
	pods := make([]sibling, len(addrs))
	var all sync.WaitGroup
	for i, addr := range addrs {
		all.Go(func() { pods[i] = h.readSibling(ctx, addr) })
	}
	all.Wait()
	return pods
}

func (h *Hooks) readSibling(ctx context.Context, addr *sentinelv1.Address) sibling {
	c, err := h.dialPod(addr)
	if err != nil {
		return sibling{addr: addr, err: err}
	}
	defer func() { _ = c.Close() }()
	info, err := readInfo(ctx, c)
	if err != nil {
		return sibling{addr: addr, err: err}
	}
	p, err := publishedPosition(ctx, c)
	// CONFIG may be disabled, and a pod with a role may run an older image.
	if isReply(err) || errors.Is(err, errNotPublished) && !info.ReplicatesFromUnusedAddr() {
		err = nil
	}
	return sibling{addr: addr, info: info, position: p, err: err}
}

// checkAllStarted fails if no pod has a role and one could not be read, because that pod may have the newest volume.
// It waits for a pod that is loading its data. For any other, it gives up after [siblingWait], so that the group is
// registered and an operator can forget the pod.
func checkAllStarted(pods []sibling) error {
	missing := slices.IndexFunc(pods, func(p sibling) bool { return p.err != nil })
	hasWaited := slices.ContainsFunc(pods, func(p sibling) bool {
		return p.info != nil && p.info.Uptime >= siblingWait
	})
	isLoading := slices.ContainsFunc(pods, func(p sibling) bool { return p.info != nil && p.info.Loading })
	if missing < 0 || assignedMaster(pods) >= 0 || hasWaited && !isLoading {
		return nil
	}
	return exit.Checkf("waiting for %s, whose volume may have the newest data: %v",
		client.HostPort(pods[missing].addr), pods[missing].err)
}

// publishPosition shows p to the other pods. If p is nil, they see that the position is unknown.
func publishPosition(ctx context.Context, own *redis.Client, p *position) error {
	content, err := json.Marshal(p)
	if err != nil {
		return err
	}
	settings, err := own.ConfigGet(ctx, positionSetting).Result()
	if err != nil {
		return err
	}
	words := slices.DeleteFunc(strings.Fields(settings[positionSetting]), isPositionWord)
	words = append(words, positionPrefix+base64.StdEncoding.EncodeToString(content))
	return own.ConfigSet(ctx, positionSetting, strings.Join(words, " ")).Err()
}

// publishedPosition returns the position that a pod has published, which is nil if the pod does not know it.
func publishedPosition(ctx context.Context, c *redis.Client) (*position, error) {
	settings, err := c.ConfigGet(ctx, positionSetting).Result()
	if err != nil {
		return nil, err
	}
	words := strings.Fields(settings[positionSetting])
	at := slices.IndexFunc(words, isPositionWord)
	if at < 0 {
		return nil, errNotPublished
	}
	content, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(words[at], positionPrefix))
	return parsePosition(content), err
}

func isPositionWord(word string) bool { return strings.HasPrefix(word, positionPrefix) }
