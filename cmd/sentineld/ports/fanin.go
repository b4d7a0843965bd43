package ports

import (
	"errors"
	"net"
	"slices"
	"sync"
)

// fanIn merges several listeners into one. Its accept goroutines start on the first Accept and exit
// after Close.
type fanIn struct {
	listeners []net.Listener
	start     sync.Once
	stop      sync.Once
	conns     chan acceptResult
	closed    chan struct{}
	err       error
}

func newFanIn(all []net.Listener) *fanIn {
	return &fanIn{listeners: all, conns: make(chan acceptResult), closed: make(chan struct{})}
}

// Accept returns the next connection or error from any of the listeners.
func (f *fanIn) Accept() (net.Conn, error) {
	f.start.Do(func() {
		for _, l := range f.listeners {
			go f.accept(l)
		}
	})
	select {
	case a := <-f.conns:
		return a.conn, a.err
	case <-f.closed:
		return nil, net.ErrClosed
	}
}

// acceptResult is the result of one Accept. Errors are passed on, so that the caller can back off.
type acceptResult struct {
	conn net.Conn
	err  error
}

// accept forwards the connections and errors of l to Accept, until l or f is closed.
func (f *fanIn) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		select {
		case f.conns <- acceptResult{c, err}:
		case <-f.closed:
			if c != nil {
				_ = c.Close()
			}
			return
		}
	}
}

// Close closes all listeners.
func (f *fanIn) Close() error {
	f.stop.Do(func() {
		close(f.closed)
		f.err = closeAll(f.listeners)
	})
	return f.err
}

// Addr returns the address of the first listener.
func (f *fanIn) Addr() net.Addr { return f.listeners[0].Addr() }

// closeAll closes every listener and joins the errors.
func closeAll(all []net.Listener) error {
	errs := make([]error, 0, len(all))
	for _, l := range all {
		errs = append(errs, l.Close())
	}
	return errors.Join(slices.Clip(errs)...)
}
