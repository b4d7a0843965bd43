// Package network makes hosts with a network of their own out of namespaces, and faults between them.
package network

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// Network is a bridge in this process's own network namespace, which [Enclose] gives it. The process is on it too, under an address of its own, and what
// it sends and gets is never cut.
type Network struct{}

const (
	bridge = "br0"
	// Subnet begins every address on the network; the host's place ends it.
	Subnet        = "10.77.0."
	ownHostNumber = 254
)

// New makes the bridge.
func New() (*Network, error) {
	err := ip(
		"link set lo up",
		"link add "+bridge+" type bridge stp_state 0 forward_delay 0 mcast_snooping 0",
		fmt.Sprintf("addr add %s%d/24 dev %s", Subnet, ownHostNumber, bridge),
		"link set "+bridge+" up",
	)
	return &Network{}, errors.Join(err, nft(nil, `table bridge lab {
		set cut { type ifname . ifname; }
		chain forward { type filter hook forward priority 0; policy accept; iifname . oifname @cut counter drop; }
		chain loss { type filter hook forward priority 1; }
	}`))
}

// Join makes a network namespace of that name with one cable to the bridge.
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

// On is a command that runs another one in a host's network.
func On(name string) []string { return []string{"nsenter", "--net=/run/netns/" + name} }

// CutOff parts one host from others, in both directions and at once.
func (n *Network) CutOff(name string, others ...string) error {
	return n.Part([]string{name}, others)
}

// Part cuts every host of one side off from every host of the other, at once.
func (n *Network) Part(side, others []string) error {
	var pairs []string
	for _, name := range side {
		for _, other := range others {
			pairs = append(pairs, fmt.Sprintf("%[1]s . %[2]s, %[2]s . %[1]s", portOf(name), portOf(other)))
		}
	}
	return nft(nil, "add element bridge lab cut { "+strings.Join(pairs, ", ")+" }")
}

// Lose drops half of all packets that a host sends and gets.
func (n *Network) Lose(name string) error {
	return nft(nil, fmt.Sprintf("add rule bridge lab loss iifname %[1]s numgen random mod 2 < 1 drop\nadd rule bridge lab loss oifname %[1]s numgen random mod 2 < 1 drop",
		portOf(name)))
}

// Heal ends CutOff, Part and Lose.
func (n *Network) Heal() error {
	return nft(nil, "flush set bridge lab cut\nflush chain bridge lab loss")
}

// Plug connects a host's network interface, or takes it down.
func (n *Network) Plug(name string, up bool) error {
	state := "down"
	if up {
		state = "up"
	}
	return ip("-n " + name + " link set eth0 " + state)
}

// Refuse has a host's firewall refuse connections of other hosts, by an ICMP message or by a reset, and reset those that stand.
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

// Admit ends Refuse.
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

// nft changes the rules here, or where the command on runs it.
func nft(on []string, rules string) error {
	on = slices.Concat(on, []string{"nft", "-f", "-"})
	return run(rules, on[0], on[1:]...)
}

// run runs a command that ends by itself.
func run(stdin, program string, args ...string) error {
	cmd := exec.CommandContext(context.Background(), program, args...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", program, strings.Join(args, " "), err, out)
	}
	return nil
}
