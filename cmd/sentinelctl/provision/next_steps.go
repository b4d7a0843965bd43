package provision

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/config"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// redisPort is the usual port of Redis. init does not know the instances.
const redisPort = 6379

const safeRestartCommand = "sudo sentinelctl safe-restart enable"

const startCommand = "sudo systemctl enable --now sentineld"

const restartCommand = "sudo systemctl restart sentineld"

// generated is the result of [Generate], and its JSON output.
type generated struct {
	Dir string `json:"dir"`
	// Created and Unchanged are hosts.
	Created   []string `json:"created"`
	Unchanged []string `json:"unchanged"`
	Ports     []port   `json:"ports,omitempty"`
	// Retired is the host that was replaced, and updates are the commands that remove it from the other hosts' files.
	Retired string `json:"retired,omitempty"`
	updates []string

	peers                 []string
	migration, added, tls bool
	clientPasswordFile    string
}

// port is a TCP port that the firewalls must allow.
type port struct {
	Number  int      `json:"port"`
	On      string   `json:"on"`
	From    []string `json:"from"`
	Purpose string   `json:"purpose"`
}

// portsOf returns the enabled ports of a node, and the port of Redis.
func portsOf(c *config.Config) []port {
	const nodes, applications = "nodes", "applications"
	return slices.DeleteFunc([]port{
		{c.Port, nodes, []string{nodes, applications}, "Sentinel protocol"},
		{c.TLS.Port, nodes, []string{nodes, applications}, "Sentinel protocol with TLS"},
		{c.GRPCPort, nodes, []string{nodes, "operators"}, "gRPC, for sentinelctl and the Go client"},
		{c.RaftPort, nodes, []string{nodes}, "Raft"},
		{c.HTTPPort, nodes, []string{nodes, "operators"}, "dashboard, metrics and health checks"},
		{redisPort, "Redis hosts", []string{nodes, "Redis hosts", applications}, "Redis, if it uses this port"},
	}, func(p port) bool { return p.Number == 0 })
}

func (g *generated) print(out *console.Console) error {
	if out.JSON {
		return out.WriteValue(g)
	}
	for _, host := range g.Unchanged {
		out.Linef("%s already exists and was not changed", filepath.Join(g.Dir, host))
	}
	for _, host := range g.Created {
		out.Linef("created %s", filepath.Join(g.Dir, host))
	}
	if g.Retired != "" {
		out.Linef("removed %s from the other directories, and moved its own to %s", g.Retired,
			filepath.Join(g.Dir, retiredDir))
	}
	if len(g.Created) == 0 {
		g.printUpdates(out, "")
		return nil
	}
	if g.added && g.Retired == "" {
		out.Linef("\nThe hosts are added to the cluster in %s. If you meant to correct a host before\n"+
			"you have installed any, delete %[1]s instead, and run the command again with all hosts.", g.Dir)
	}
	out.Linef("\nThe directories contain secrets. Keep %s in a safe place; you need it to add a host.", g.Dir)
	if g.tls {
		out.Linef("Keep it on a host that runs no node, because %s signs certificates.\n"+
			"Applications use the certificate in %s.", caKey, filepath.Join(g.Dir, clientDir))
	}
	if err := g.printPorts(out); err != nil {
		return err
	}
	g.printCommands(out)
	return nil
}

func (g *generated) printPorts(out *console.Console) error {
	out.Linef("\n1. Open these TCP ports. The nodes are %s.\n", strings.Join(hostsOf(g.peers), ", "))
	table := render.NewTable("PORT", "ON", "FROM", "PURPOSE")
	for _, p := range g.Ports {
		table.Add(p.Number, p.On, strings.Join(p.From, ", "), p.Purpose)
	}
	if err := table.Write(out.Out); err != nil {
		return err
	}
	out.Linef("\n   If you add a proxy later, open its port on the nodes, for the nodes and the applications.")
	return nil
}

func (g *generated) printCommands(out *console.Console) {
	out.Linef("\n2. Copy each directory to its host, install the files, and start the node:\n")
	for _, host := range g.Created {
		source, target := filepath.Join(g.Dir, host), host
		if strings.Contains(host, ":") {
			target = "[" + host + "]"
		}
		// Without "./", scp would take a path with a colon for a remote one, and one with a dash for a flag.
		if strings.Contains(source, ":") && !filepath.IsAbs(source) || strings.HasPrefix(source, "-") {
			source = "./" + source
		}
		out.Linef("scp -r %s %s &&\n  ssh -t %s 'sudo sentinelctl init --install %[3]s && %s'",
			text.Shell(source), text.Shell(target+":"), host, startCommand)
	}
	out.Linef("")
	switch {
	case g.Retired != "":
		g.printUpdates(out, "3. ")
	case g.added:
		out.Linef("3. The node joins automatically. On the other hosts, update these lines without a restart:\n\n"+
			"%s:    cluster-peers %s\n%s:  endpoints %s",
			nodeConf, strings.Join(g.peers, " "), ctlConf, strings.Join(g.peers, ","))
	case g.migration:
		out.Linef("3. Import the masters, and take over from the Sentinels. The nodes leave the Sentinel ports\n" +
			"   free until then. The takeover stops each Sentinel and masks its unit, so that it cannot\n" +
			"   start again and take those ports. The steps are in docs/guides/migrate-from-sentinel.md.")
	default:
		out.Linef("3. Add your master with \"sentinelctl monitor\". Then make restarts safe on each Redis host:\n\n"+
			"%s\n\nSentinel clients need the password in %s. See docs/guides/quickstart.md.",
			safeRestartCommand, filepath.Join(configDir, g.clientPasswordFile))
	}
}

// printUpdates prints the step that removes a retired host from the files of the other hosts.
func (g *generated) printUpdates(out *console.Console, number string) {
	if g.Retired != "" {
		out.Linef("%sUpdate the addresses on the other hosts. Their nodes need no restart.\n\n%s\n\n"+
			"Then move Redis, and remove the node of %s. See docs/guides/replace-host.md.",
			number, strings.Join(g.updates, "\n"), g.Retired)
	}
}
