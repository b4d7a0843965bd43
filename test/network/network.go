// Package network simulates hosts with network namespaces, and injects network faults between them.
package network

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// Network is a bridge in the network namespace that [Enclose] created for this process. The process
// has its own address on the bridge, and partitions never affect its traffic.
type Network struct{}

const (
	bridge        = "br0"
	bridgeOptions = " type bridge stp_state 0 forward_delay 0 mcast_snooping 0"
	// Subnet is the prefix of every address on the network. The host number follows it.
	Subnet        = "10.77.0."
	ownHostNumber = 254
)

// New creates the bridge.
func New() (*Network, error) {
	err := ip(
		"link set lo up",
		"link add "+bridge+bridgeOptions,
		fmt.Sprintf("addr add %s%d/24 dev %s", Subnet, ownHostNumber, bridge),
		"link set "+bridge+" up",
	)
	return &Network{}, errors.Join(err, nft(nil, `table bridge lab {
		set cut { type ifname . ifname; }
		chain forward { type filter hook forward priority 0; policy accept; iifname . oifname @cut counter drop; }
		set links { type ipv4_addr . ipv4_addr; }
		chain links { type filter hook forward priority 0; ip saddr . ip daddr @links drop; }
		chain loss { type filter hook forward priority 1; }
	}`))
}

// Join creates a host: a named network namespace with one link to the bridge. Its address is
// [Subnet] followed by place.
func (n *Network) Join(name string, place int) error {
	port := portOf(name)
	return ip(
		"netns add "+name,
		"link add eth0 netns "+name+" type veth peer name "+port,
		"link set "+port+" master "+bridge+" up",
		"-n "+name+" link set lo up",
		fmt.Sprintf("-n %s addr add %s%d/24 dev eth0", name, Subnet, place),
		"-n "+name+" link set eth0 up",
	)
}

// On returns the command prefix that runs a program in the network namespace of a host.
func On(name string) []string { return []string{"nsenter", "--net=/run/netns/" + name} }

// CutOff atomically partitions one host from the others, in both directions.
func (n *Network) CutOff(name string, others ...string) error {
	return n.Part([]string{name}, others)
}

// Part atomically partitions every host in side from every host in others.
func (n *Network) Part(side, others []string) error {
	var pairs []string
	for _, name := range side {
		for _, other := range others {
			pairs = append(pairs, fmt.Sprintf("%[1]s . %[2]s, %[2]s . %[1]s", portOf(name), portOf(other)))
		}
	}
	return nft(nil, "add element bridge lab cut { "+strings.Join(pairs, ", ")+" }")
}

// BreakLink drops the packets between two IP addresses, in both directions. Unlike [Network.Part], it
// also separates hosts in different sites.
func (n *Network) BreakLink(a, b string) error {
	return nft(nil, fmt.Sprintf("add element bridge lab links { %[1]s . %[2]s, %[2]s . %[1]s }", a, b))
}

// Lose drops the given percentage of the packets that a host sends and receives.
func (n *Network) Lose(name string, percent int) error {
	return nft(nil, fmt.Sprintf("add rule bridge lab loss iifname %[1]s numgen random mod 100 < %[2]d drop\n"+
		"add rule bridge lab loss oifname %[1]s numgen random mod 100 < %[2]d drop", portOf(name), percent))
}

// DropPort makes the firewall of a host drop all connections to a port, until [Network.Admit].
func (n *Network) DropPort(name, port string) error {
	return nft(On(name), fmt.Sprintf(`table ip firewall {
		chain input {
			type filter hook input priority 0;
			tcp dport %s drop
		}
	}`, port))
}

// AllowOnly replaces the firewall of a host with one that drops all new TCP connections from other hosts, except those
// to the given ports from the given IP addresses.
func (n *Network) AllowOnly(name string, sources map[int][]string) error {
	var rules strings.Builder
	for port, from := range sources {
		fmt.Fprintf(&rules, "tcp dport %d ip saddr { %s } accept\n", port, strings.Join(from, ", "))
	}
	return nft(On(name), fmt.Sprintf(`flush ruleset
	table ip firewall {
		chain input {
			type filter hook input priority 0;
			iifname lo accept
			%s
			tcp flags & (syn | ack) == syn drop
		}
	}`, &rules))
}

// OwnAddr returns the address of this process on the bridge.
func (n *Network) OwnAddr() string { return Subnet + strconv.Itoa(ownHostNumber) }

// Heal undoes CutOff, Part, BreakLink and Lose.
func (n *Network) Heal() error {
	return nft(nil, "flush set bridge lab cut\nflush set bridge lab links\nflush chain bridge lab loss")
}

// Plug brings a host's network interface up or down.
func (n *Network) Plug(name string, up bool) error {
	state := "down"
	if up {
		state = "up"
	}
	return ip("-n " + name + " link set eth0 " + state)
}

// Refuse makes a host's firewall reject new connections from the other hosts, with an ICMP message
// or a TCP reset. Established connections are reset.
func (n *Network) Refuse(name string, icmp bool, others ...string) error {
	how := "reject with tcp reset"
	if icmp {
		how = "reject"
	}
	return nft(On(name), fmt.Sprintf(`table ip firewall {
		chain input {
			type filter hook input priority 0;
			ip saddr { %[1]s } tcp flags & (syn | ack) == syn %[2]s
			ip saddr { %[1]s } ip protocol tcp reject with tcp reset
		}
	}`, strings.Join(others, ", "), how))
}

// Admit undoes Refuse.
func (n *Network) Admit(name string) error { return nft(On(name), "delete table ip firewall") }

func portOf(name string) string { return "to-" + name }

func ip(commands ...string) error {
	for _, c := range commands {
		if err := run("", "ip", strings.Fields(c)...); err != nil {
			return err
		}
	}
	return nil
}

// nft applies nftables rules in this namespace, or in the namespace that the command prefix on
// enters.
func nft(on []string, rules string) error {
	on = slices.Concat(on, []string{"nft", "-f", "-"})
	return run(rules, on[0], on[1:]...)
}

// run runs a command to completion. An error includes the command's output.
func run(stdin, program string, args ...string) error {
	cmd := exec.CommandContext(context.Background(), program, args...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, out)
	}
	return nil
}
