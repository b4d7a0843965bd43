// Command explore plays random stories on many groups of real Redis and Valkey servers at once, and checks
// that no resync destroys data. DESIGN.md describes the stories and the verdicts. Run it with make explore.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

// enclosedDirEnv passes the run's directory to the child process, which runs in its own namespaces.
const enclosedDirEnv = "EXPLORE_ENCLOSED"

type options struct {
	// seeds are played first. Further stories continue from the last one.
	seeds []uint64
	// fixed is played instead of the seeds, unless it is nil.
	fixed   *story
	stories int
	length  time.Duration
	groups  int
	node    string
	ctl     string
	servers string
	variant
}

// variant changes the story of every seed.
type variant struct {
	// raceFree leaves out the setups in which the cluster has to be faster than a resync.
	raceFree bool
	// unguarded turns the restart guard, the quarantine and the other options for data safety off.
	unguarded     bool
	redisSentinel bool
}

func main() {
	var o options
	flag.Func("seed", "seeds of the first stories, separated by commas; 0 picks a random seed", o.parseSeeds)
	flag.Func("story", "name of a fixed story to play instead of the seeds", o.parseStory)
	flag.IntVar(&o.stories, "stories", 60, "number of stories")
	flag.DurationVar(&o.length, "for", 0, "start stories for this long, instead of a number of them")
	flag.IntVar(&o.groups, "groups", 60, "number of stories that are played at the same time")
	flag.StringVar(&o.node, "sentineld", "", "path of sentineld; by default it is built")
	flag.StringVar(&o.ctl, "sentinelctl", "", "path of sentinelctl; by default it is built")
	flag.StringVar(&o.servers, "servers", "bin/servers", "directory that scripts/get-servers.sh --all has filled")
	flag.BoolVar(&o.raceFree, "race-free", false, "play only stories that involve no race")
	flag.BoolVar(&o.unguarded, "unguarded", false, "turn the protections off, and report losses without failing")
	flag.BoolVar(&o.redisSentinel, "redis-sentinel", false,
		"run redis-sentinel instead of sentineld, and report losses without failing")
	flag.Parse()
	if len(o.seeds) == 0 || o.seeds[0] == 0 {
		o.seeds = []uint64{1 + rand.Uint64N(1e9)}
	}
	// Setenv fails only if the name is invalid.
	_ = os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin")
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	// Outside the namespaces, the run would change the machine's own mounts and firewall.
	if dir := os.Getenv(enclosedDirEnv); dir != "" && os.Getpid() == 1 {
		logging.Disable()
		if err = network.SettleIn(); err == nil {
			err = run(ctx, os.Stdout, dir, o)
		}
	} else {
		err = runEnclosed(ctx, o)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

func (o *options) parseSeeds(list string) error {
	for field := range strings.SplitSeq(list, ",") {
		seed, err := strconv.ParseUint(field, 10, 64)
		if err != nil {
			return err
		}
		o.seeds = append(o.seeds, seed)
	}
	return nil
}

func (o *options) parseStory(name string) error {
	s, err := fixedStory(name)
	o.fixed = &s
	return err
}

// storyOf returns the story with the given number, which starts at 0.
func (o *options) storyOf(number int) story {
	if o.fixed != nil {
		return *o.fixed
	}
	last := min(number, len(o.seeds)-1)
	return newStory(o.seeds[last]+uint64(number-last), o.variant)
}

// runEnclosed runs this program again in new namespaces, so that all processes and firewall rules disappear when
// it exits. It keeps the logs of a failed run.
func runEnclosed(ctx context.Context, o options) (err error) {
	if o.node == "" {
		if o.node, err = programs.Sentineld(); err != nil {
			return err
		}
	}
	if o.ctl == "" {
		if o.ctl, err = programs.Sentinelctl(); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "explore-")
	if err != nil {
		return err
	}
	args := append([]string{"-sentineld", o.node, "-sentinelctl", o.ctl}, os.Args[1:]...)
	code, err := network.Enclose(ctx, os.Stdout, os.Stderr, args, enclosedDirEnv+"="+dir)
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("make explore needs root, with permission to create namespaces: %w", err)
	} else if code != 0 {
		return fmt.Errorf("the logs are in %s", dir)
	}
	return errors.Join(err, os.RemoveAll(dir))
}
