// Command chaos puts real nodes, Redis servers and writers through faults, and checks what the documents promise. DESIGN.md says what is checked;
// make chaos runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftsentinel/raftsentinel/test/network"
	"github.com/raftsentinel/raftsentinel/test/programs"
)

// enclosedDirEnv names the run's directory to the process that runs in namespaces of its own.
const enclosedDirEnv = "CHAOS_ENCLOSED"

const requirements = "make chaos needs Linux and root, with the right to make network, mount and PID namespaces, and the programs ip, nft, nsenter and mount"

type options struct {
	length        time.Duration
	seed          uint64
	only          string
	node, ctl     string
	servers       []string
	redisSentinel bool
	keep          bool
}

func main() {
	var o options
	flag.DurationVar(&o.length, "for", 0, "go on for so long; every kind of fault comes once at least")
	flag.Uint64Var(&o.seed, "seed", 0, "chooses servers and faults; 0 for a new one")
	flag.StringVar(&o.only, "only", "", "only the faults whose names have this text")
	flag.StringVar(&o.node, "sentineld", "", "the program of the nodes; by default it is built")
	flag.StringVar(&o.ctl, "sentinelctl", "", "the program that shows their history; by default it is built")
	flag.BoolVar(&o.redisSentinel, "redis-sentinel", false, "run redis-sentinel in their place, and report what would fail")
	flag.BoolVar(&o.keep, "keep", false, "keep the logs of a run that passes, too")
	check := flag.Bool("check", false, "only say whether this machine can run it")
	flag.Parse()
	o.servers = flag.Args() // directories with a program redis-server
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e9)
	}
	_ = os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin") // it fails for a name that is not valid only
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if dir := os.Getenv(enclosedDirEnv); dir != "" && os.Getpid() == 1 { // else it would mount over the machine's own folders
		logging.Disable()
		if err = network.SettleIn(); err == nil {
			err = run(ctx, os.Stdout, dir, o)
		}
	} else if err = checkRequirements(); err == nil && !*check {
		err = runEnclosed(ctx, os.Stdout, o)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

// checkRequirements returns what this machine or user lacks for a run.
func checkRequirements() error {
	if os.Geteuid() != 0 {
		return errors.New(requirements + "; this user is not root")
	}
	for _, name := range []string{"ip", "nft", "nsenter", "mount"} {
		if _, err := exec.LookPath(name); err != nil {
			return fmt.Errorf("%s: %w", requirements, err)
		}
	}
	return nil
}

// runEnclosed runs this program again in namespaces of its own, with which all processes, mounts and networks end. It keeps the logs of a run that fails.
func runEnclosed(ctx context.Context, out io.Writer, o options) error {
	args, err := enclosedArgs(o)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "sentineld-chaos-")
	if err != nil {
		return err
	}
	code, err := network.Enclose(ctx, out, out, args, enclosedDirEnv+"="+dir)
	if code != 0 {
		return fmt.Errorf("the logs are in %s", dir)
	}
	if o.keep {
		fmt.Fprintln(out, "The logs are in", dir)
		return err
	}
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%s: %w", requirements, err)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

// enclosedArgs returns the arguments for the enclosed run. It builds the programs that no flag names.
func enclosedArgs(o options) (args []string, err error) {
	if o.node == "" {
		if o.node, err = programs.Sentineld(); err != nil {
			return nil, err
		}
	}
	if o.ctl == "" {
		if o.ctl, err = programs.Sentinelctl(); err != nil {
			return nil, err
		}
	}
	return append([]string{"-sentineld", o.node, "-sentinelctl", o.ctl}, os.Args[1:]...), nil
}
