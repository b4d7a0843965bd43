package sockowner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"

	"golang.org/x/sys/unix"
)

// These are the messages of sock_diag(7). Ports and addresses are in network byte order.
type (
	// socketID is struct inet_diag_sockid.
	socketID struct {
		LocalPort, RemotePort [2]byte
		Local, Remote         [16]byte
		Interface             uint32
		Cookie                uint64
	}
	// request is a header and struct inet_diag_req_v2.
	request struct {
		Header           unix.NlMsghdr
		Family, Protocol uint8
		_                [2]byte
		States           uint32
		ID               socketID
	}
	// response is a header and struct inet_diag_msg.
	response struct {
		Header     unix.NlMsghdr
		_, State   uint8
		_          [2]byte
		ID         socketID
		_          [3]uint32
		UID, Inode uint32
	}
)

// These are TCP states.
const (
	established = 1
	listening   = 10
)

// lookUp returns the owner of the socket with the given addresses. The zero remote address selects a listener.
func lookUp(local, remote netip.AddrPort) (int, error) {
	q := request{
		Header: unix.NlMsghdr{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST},
		Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, States: math.MaxUint32,
		ID: socketID{Cookie: math.MaxUint64}, // any cookie
	}
	q.Header.Len = uint32(binary.Size(q))
	if local.Addr().Is4() {
		q.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(q.ID.LocalPort[:], local.Port())
	binary.BigEndian.PutUint16(q.ID.RemotePort[:], remote.Port())
	copy(q.ID.Local[:], local.Addr().AsSlice())
	copy(q.ID.Remote[:], remote.Addr().AsSlice())
	r, err := query(q)
	if err != nil {
		return 0, err
	}
	want := uint8(listening)
	if remote.IsValid() {
		want = established
	}
	// If there is no such connection, the kernel returns a listener on the same port. It may report root as
	// the owner of a socket that no process has open, which has no inode.
	if r.State != want || r.Inode == 0 {
		return 0, errNoSocket
	}
	return int(r.UID), nil
}

// query sends a request to the kernel. It does not block, because the kernel responds during the write.
func query(q request) (r response, err error) {
	message, err := binary.Append(nil, binary.NativeEndian, q)
	if err != nil {
		return r, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK,
		unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return r, fmt.Errorf("open a netlink socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if _, err := unix.Write(fd, message); err != nil {
		return r, fmt.Errorf("write to netlink: %w", err)
	}
	reply := make([]byte, binary.Size(r)) // The optional attributes after it are discarded.
	if _, err := unix.Read(fd, reply); err != nil {
		return r, fmt.Errorf("read from netlink: %w", err)
	}
	if _, err := binary.Decode(reply, binary.NativeEndian, &r); err != nil {
		return r, err
	}
	if r.Header.Type == unix.SOCK_DIAG_BY_FAMILY {
		return r, nil
	}
	errno := unix.Errno(-binary.NativeEndian.Uint32(reply[unix.SizeofNlMsghdr:]))
	if errors.Is(errno, unix.ENOENT) {
		return r, errNoSocket
	}
	return r, fmt.Errorf("query netlink: %w", errno)
}
