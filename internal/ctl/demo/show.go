package demo

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"
)

// lookFor is the pause after each part of the demonstration while somebody looks on.
const lookFor = 3 * time.Second

// buffer keeps what is printed until it is released, and gives its sentences as captions meanwhile.
type buffer struct {
	out      io.Writer
	captions chan string

	mu       sync.Mutex
	text     bytes.Buffer
	released bool
}

func (b *buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.released {
		return b.out.Write(p)
	}
	for line := range strings.Lines(string(p)) {
		if line = strings.TrimRight(line, "\n"); strings.HasSuffix(line, ".") && line[0] != ' ' {
			select {
			case b.captions <- line:
			default: // another one comes soon
			}
		}
	}
	return b.text.Write(p)
}

// release writes what was kept, and from then on everything at once.
func (b *buffer) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.released = true
	_, _ = b.text.WriteTo(b.out)
}

// show has the cluster shown until end is called, or the person leaves. Who interrupts it interrupts the demonstration.
func (d *demo) show(ctx context.Context, show ShowFunc, interrupt func()) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	b := &buffer{out: d.out, captions: make(chan string, 16)}
	d.out = b
	done := make(chan struct{})
	d.left = done
	go func() {
		defer close(done)
		err := show(ctx, d.all, masterName, b.captions)
		if ctx.Err() == nil && errors.Is(err, context.Canceled) {
			interrupt()
		}
		b.release()
	}()
	return func() {
		cancel()
		<-done
	}
}

// look gives whoever looks on the time to see what a part has led to.
func (d *demo) look(context.Context) error {
	if d.left != nil {
		select {
		case <-d.left:
		case <-time.After(lookFor):
		}
	}
	return nil
}
