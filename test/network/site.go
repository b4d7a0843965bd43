package network

import (
	"bytes"
	"io"
	"time"
)

const (
	// maxFrameSize is larger than any Ethernet frame at the default MTU.
	maxFrameSize = 2048
	// maxFramesInFlight is the capacity of an uplink in each direction.
	maxFramesInFlight = 8192
)

// AddSite creates a site: a bridge of its own, whose uplink to the main bridge delays every packet
// by delay in each direction. A packet between two sites crosses two uplinks. To partition sites, pass
// their names to [Network.Part].
//
// Not every kernel has netem, so this process forwards the packets, until it exits.
func (n *Network) AddSite(name string, delay time.Duration) error {
	uplink := "up-" + name
	inner, err := openTAP(uplink)
	if err != nil {
		return err
	}
	outer, err := openTAP(portOf(name))
	if err != nil {
		_ = inner.Close()
		return err
	}
	go forwardDelayed(inner, outer, delay)
	go forwardDelayed(outer, inner, delay)
	return ip(
		"link add "+bridgeOf(name)+bridgeOptions,
		"link set "+bridgeOf(name)+" arp off up", // Only the main bridge answers for this process.
		"link set "+uplink+" master "+bridgeOf(name)+" up",
		"link set "+portOf(name)+" master "+bridge+" up",
	)
}

// MoveToSite connects a host to a site instead of the main bridge.
func (n *Network) MoveToSite(host, site string) error {
	return ip("link set " + portOf(host) + " master " + bridgeOf(site))
}

func bridgeOf(site string) string { return "br-" + site }

// forwardDelayed copies frames in order, each after the delay, until a read fails.
func forwardDelayed(to io.Writer, from io.Reader, delay time.Duration) {
	type frame struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan frame, maxFramesInFlight)
	defer close(inFlight)
	go func() {
		for f := range inFlight {
			time.Sleep(time.Until(f.due))
			_, _ = to.Write(f.data) // A device that is down drops the frame.
		}
	}()
	buffer := make([]byte, maxFrameSize)
	for {
		size, err := from.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- frame{bytes.Clone(buffer[:size]), time.Now().Add(delay)}
	}
}
