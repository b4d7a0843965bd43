package sockowner

import (
	"errors"
	"net"
	"os"
	"testing"
)

func TestOwnerIsKnownOnlyWhileTheSocketIsOpen(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "127.0.0.2:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
			if err != nil {
				t.Logf("this host does not have the address: %v", err)
				return
			}
			defer l.Close()
			client, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			server, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			wantOwn := func(uid int, err error) {
				t.Helper()
				if err != nil || uid != os.Geteuid() {
					t.Errorf("got user %d, %v; want %d", uid, err, os.Geteuid())
				}
			}
			wantOwn(Listener(l.Addr()))
			wantOwn(Peer(client))
			wantOwn(Peer(server))

			_ = server.Close()
			if uid, err := Peer(client); !errors.Is(err, errNoSocket) {
				t.Errorf("a closed socket: got user %d, %v; want %v", uid, err, errNoSocket)
			}
			_ = l.Close()
			if uid, err := Listener(l.Addr()); !errors.Is(err, errNoSocket) {
				t.Errorf("a closed listener: got user %d, %v; want %v", uid, err, errNoSocket)
			}
		})
	}
}
