package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/raftsentinel/raftsentinel/test/network"
)

// These are the names of the sites and of their zones. A run without -sites has only noSite.
const (
	east    = "east"
	west    = "west"
	witness = "witness"
	noSite  = ""
)

const (
	// siteRoundTrip is the round-trip time between any two sites.
	siteRoundTrip = 40 * time.Millisecond
	failbackAfter = 5 * time.Second
)

var allSites = []string{east, west, witness}

// oppositeSite returns the other one of the two sites that have servers.
func oppositeSite(site string) string {
	if site == east {
		return west
	}
	return east
}

// siteGroupConfigs returns the groups of a run with -sites. They alternate between Redis and Valkey.
func siteGroupConfigs(r *rand.Rand, redises, valkeys []program) []groupConfig {
	configs := []groupConfig{
		{guards: defaultGuards, home: east, appendOnly: true},
		{guards: defaultGuards, home: west},
		{guards: fence, home: east},
		{guards: syncOn, home: east, appendOnly: true},
		{guards: defaultGuards, home: east, appendOnly: true, manual: true},
	}
	families, first := [][]program{redises, valkeys}, r.IntN(2)
	for i := range configs {
		family := families[(first+i)%2]
		configs[i].program = family[r.IntN(len(family))]
	}
	return configs
}

// serverSites returns the site of each server of a group, beginning with the master's.
func (p groupConfig) serverSites() []string {
	if p.home == noSite {
		return []string{noSite, noSite, noSite}
	}
	return []string{p.home, p.home, oppositeSite(p.home), oppositeSite(p.home)}
}

// addSites creates the networks of the sites, and returns the site of each node.
func (w *world) addSites() ([]string, error) {
	for _, site := range allSites {
		// A round trip crosses two uplinks twice.
		if err := w.net.AddSite(site, siteRoundTrip/4); err != nil {
			return nil, err
		}
	}
	return []string{east, east, west, west, witness}, nil
}

// membersIn returns the nodes and servers of a site.
func (w *world) membersIn(site string) []*member {
	return slices.DeleteFunc(w.members(), func(m *member) bool { return m.site != site })
}

// nodeIn returns the first node of a site.
func (w *world) nodeIn(site string) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(n *node) bool { return n.site == site })]
}

// cluster returns the nodes of a run that does not use redis-sentinel.
func (w *world) cluster() *sentineld { return w.system.(*sentineld) }

// configureZones fills the zone map, drains the witness, and sets the zone options of the groups.
func (w *world) configureZones(ctx context.Context) error {
	commands := [][]string{{"node", "drain", w.nodeIn(witness).Name(), "--reason", "witness"}}
	for _, site := range []string{east, west} {
		commands = append(commands, append([]string{"zone", "set", site}, hostsOf(w.membersIn(site))...))
	}
	for _, g := range w.groups {
		set := []string{
			"set", g.Name, "home-zone=" + g.home,
			fmt.Sprint("failback-after-milliseconds=", failbackAfter.Milliseconds()),
		}
		if g.manual {
			set = append(set, "cross-zone-failover=manual")
		}
		commands = append(commands, set)
	}
	if err := until(ctx, "all nodes are voters", func() error { return w.cluster().cluster.Formed(ctx) }); err != nil {
		return err
	}
	for _, args := range commands {
		if _, err := w.cluster().sentinelctl(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// checkDelay prints the round-trip time from east to each site. It returns an error unless exactly
// the other sites are delayed.
func (w *world) checkDelay(ctx context.Context) error {
	for _, site := range allSites {
		fastest := waitLimit
		for range 5 {
			began := time.Now()
			conn, err := network.Dial(ctx, w.nodeIn(east).app, w.nodeIn(site).addr)
			if err != nil {
				return err
			}
			fastest = min(fastest, time.Since(began))
			_ = conn.Close()
		}
		fmt.Fprintf(w.out, "round trip from %s to %s: %d ms\n", east, site, fastest.Milliseconds())
		if delayed := fastest >= siteRoundTrip; delayed == (site == east) {
			return errors.New("the delay must apply between the sites, and only there")
		}
	}
	return nil
}
