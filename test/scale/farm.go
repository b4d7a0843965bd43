package scale

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/raftsentinel/raftsentinel/internal/launcher"
	"github.com/raftsentinel/raftsentinel/test/lab"
)

// groupsPerFarm keeps a farm below 15,000 file descriptors. A group has two servers, and each has a
// listener and two connections from each of three redis-sentinel nodes.
const groupsPerFarm = 1000

// firstPort is the port of a farm's first server. It is below the ephemeral port range.
const firstPort = 10000

// farm is one process with many simulated servers.
type farm struct {
	*launcher.Process
	host   string
	groups int
	conn   net.Conn
	in     *bufio.Reader
}

// hostOf returns the k-th loopback address of the lab that owns port. The address is unique,
// because no two labs share a block of 100 ports.
func hostOf(port, k int) string { return fmt.Sprintf("127.%d.%d.1", port/100%250, k) }

// newFarm starts the k-th farm.
func newFarm(ctx context.Context, s *lab.Lab, program string, k, groups int) (*farm, error) {
	port, err := s.Port()
	if err != nil {
		return nil, err
	}
	f := &farm{host: hostOf(port, k), groups: groups}
	control := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	f.Process, err = s.Program(launcher.ProgramOptions{
		Name: fmt.Sprintf("farm-%d", k), Path: program,
		Args: []string{
			"-host", f.host, "-port", strconv.Itoa(firstPort), "-sets", strconv.Itoa(groups), "-control", control,
		},
	})
	if err != nil {
		return nil, err
	}
	if err := f.Launch(); err != nil {
		return nil, err
	}
	alive, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-f.Ended():
			cancel()
		case <-alive.Done():
		}
	}()
	err = poll.Until(alive, func(ctx context.Context) error {
		f.conn, err = new(net.Dialer).DialContext(ctx, "tcp", control)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", f.Name(), err, f.Log(1000))
	}
	s.Own(f.conn)
	f.in = bufio.NewReader(f.conn)
	_, err = f.send("PING")
	return f, err
}

// send sends a control command and returns the reply.
func (f *farm) send(words ...string) (string, error) {
	if _, err := fmt.Fprintf(f.conn, "%s\r\n", strings.Join(words, " ")); err != nil {
		return "", err
	}
	line, err := f.in.ReadString('\n')
	line = strings.TrimRight(line, "\r\n")
	if err == nil && strings.HasPrefix(line, "-") {
		err = fmt.Errorf("farm: %s", line[1:])
	}
	return line, err
}

// count returns the number of commands that the farm's servers have executed.
func (f *farm) count() (int64, error) {
	line, err := f.send("COUNT")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimPrefix(line, ":"), 10, 64)
}
