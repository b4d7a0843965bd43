package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// Every instance has its own loopback address in the run's network namespace, and the nodes connect from 127.0.0.1.
const nodesHost = "127.0.0.1"

// setUpFirewall prepares the network namespace for [setLinks].
func setUpFirewall(ctx context.Context) error {
	// A host that was reset must not send its FIN when it is connected again.
	if err := os.WriteFile("/proc/sys/net/ipv4/tcp_orphan_retries", []byte("1"), 0); err != nil {
		return err
	}
	if err := command(ctx, "ip", "link", "set", "lo", "up"); err != nil {
		return err
	}
	return command(ctx, "nft", `table ip explore {
		set broken { type ipv4_addr . ipv4_addr; }
		chain input { type filter hook input priority 0; ip saddr . ip daddr @broken drop; }
	}`)
}

// setLinks drops or delivers the packets between a host and the others, in both directions. It is idempotent.
func setLinks(ctx context.Context, up bool, host string, others []string) error {
	var pairs []string
	for _, other := range others {
		pairs = append(pairs, host+" . "+other, other+" . "+host)
	}
	elements := strings.Join(pairs, ", ")
	script := "add element ip explore broken { " + elements + " }"
	if up {
		script += "; delete element ip explore broken { " + elements + " }"
	}
	return command(ctx, "nft", script)
}

func command(ctx context.Context, name string, args ...string) error {
	if output, err := exec.CommandContext(ctx, name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %q: %w: %s", name, args, err, output)
	}
	return nil
}
