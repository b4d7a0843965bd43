package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"github.com/raftsentinel/raftsentinel/test/lab"
	"github.com/raftsentinel/raftsentinel/test/wait"
)

// startInterval spreads the setup of the groups, which needs more CPU than their stories.
const startInterval = 400 * time.Millisecond

// world is what all stories of a run share.
type world struct {
	lab *lab.Lab
	// shared monitors the groups of all stories in which no node restarts.
	shared *monitor
	// servers is the directory with one subdirectory per release.
	servers string
	// sentineld and ctl are the paths of the programs.
	sentineld, ctl string
}

// run plays the stories, and prints those that end badly and a table of all verdicts. The processes need no
// cleanup, because they exit with the PID namespace.
func run(ctx context.Context, out io.Writer, dir string, o options) (err error) {
	w := &world{sentineld: o.node, ctl: o.ctl}
	if w.servers, err = filepath.Abs(o.servers); err != nil {
		return err
	}
	if err := setUpFirewall(ctx); err != nil {
		return err
	}
	if w.lab, err = lab.New(dir); err != nil {
		return err
	}
	if w.shared, err = w.startMonitor(ctx, o.variant); err != nil {
		return err
	}
	first := o.storyOf(0)
	fmt.Fprintf(out, "Playing stories from %s, up to %d at a time.\n", first.selector(), o.groups)
	results := &report{out: out, variant: o.variant, verbose: o.stories == 1}
	began, slots := time.Now(), make(chan struct{}, o.groups)
	var playing sync.WaitGroup
	for number := 0; ctx.Err() == nil; number++ {
		slots <- struct{}{}
		if o.length == 0 && number >= o.stories || o.length > 0 && time.Since(began) > o.length {
			break
		}
		playing.Go(func() {
			defer func() { <-slots }()
			results.add(w.play(ctx, number, o.storyOf(number)))
		})
		wait.Sleep(ctx, startInterval)
	}
	playing.Wait()
	return results.finish()
}
