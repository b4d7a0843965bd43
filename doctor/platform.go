package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/raftsentinel/raftsentinel/raftfsm"
)

// Platform is the kind of environment that a node runs in.
type Platform uint8

// These are the platforms. The advice in the [Catalogue] is written for OnHost.
const (
	OnHost Platform = iota
	InContainer
	InKubernetes
)

// PlatformOf returns the platform of a process. The image sets the variable "container". In another
// image, the main process of a container has the ID 1.
func PlatformOf(pid int, getenv func(string) string) Platform {
	switch {
	case pid != 1 && getenv("container") == "":
		return OnHost
	case getenv("KUBERNETES_SERVICE_HOST") != "":
		return InKubernetes
	}
	return InContainer
}

// Deployment describes how the queried node runs. The other nodes are assumed to run in the same
// way, because a node that is down cannot report its platform.
type Deployment struct {
	Platform Platform
	// Host is the host that the node announces.
	Host string
	// RedisTLS is set if Redis uses TLS by default.
	RedisTLS bool
	// These are the files with which the node connects to Redis over TLS. Each may be empty. The chart
	// mounts RedisCAFile at the same path in all pods.
	RedisCAFile, RedisCADir, RedisCertFile, RedisKeyFile string
	// HasChartConfigFile returns that field of an instance's latest INFO. It may be nil.
	HasChartConfigFile func(raftfsm.Addr) bool
}

// pod identifies a Kubernetes pod. The zero value means that the pod is unknown.
type pod struct{ name, namespace string }

// podAt returns the pod with a DNS name of the form POD.SERVICE.NAMESPACE.svc[.DOMAIN].
func podAt(host string) pod {
	if labels := strings.Split(host, "."); len(labels) >= 4 && labels[3] == "svc" {
		return pod{name: labels[0], namespace: labels[2]}
	}
	return pod{}
}

// IsChartPod reports whether the instance at a is a pod of the Helm chart. chartConfigFile is that field of its
// INFO, which is not enough, because a host may use the same path.
func IsChartPod(a raftfsm.Addr, chartConfigFile bool) bool {
	return chartConfigFile && podAt(a.Host) != (pod{})
}

// kubectl returns a kubectl command for the pod, or "" if the pod is unknown.
func (p pod) kubectl(verb string, rest ...string) string {
	if p == (pod{}) {
		return ""
	}
	return strings.Join(append([]string{"kubectl", verb, shellJoin("-n", p.namespace, p.name)}, rest...), " ")
}

// exec returns the command that runs a command in the pod. If the pod is unknown, it returns the
// command unchanged.
func (p pod) exec(command string) string {
	return cmp.Or(p.kubectl("exec -it", "--", command), command)
}

// Adapt rewrites the advice and the commands of findings for the platform.
func (d Deployment) Adapt(st *raftfsm.State, findings []Finding) {
	if d.Platform == OnHost {
		for i := range findings {
			d.addTLSFlags(st, &findings[i])
		}
		return
	}
	pods := map[string]pod{}
	for n := range st.Nodes() {
		pods[n.NodeID] = podAt(n.GRPC.Host)
	}
	for i := range findings {
		f := &findings[i]
		advice := containerAdvice[f.Code]
		if d.Platform == InKubernetes {
			advice = cmp.Or(kubernetesAdvice[f.Code], advice)
		}
		if f.Fault.ShowsRunning() {
			advice = "" // The advice for the specific cause applies on every platform.
		}
		f.Advice = cmp.Or((&reporter{subject: f.Subject}).expand(f.Instance, advice), f.Advice)
		if d.Platform == InKubernetes && slices.Contains(secretCodes, f.Code) {
			f.Advice = secretAdvice + f.Advice
		}
		direct := "-h " + f.Instance.Host + " "
		f.Advice = strings.ReplaceAll(f.Advice, "redis-cli "+direct, d.adaptRedisCLI(f, direct))
		var commands []string // the original slice may belong to a cached finding
		for _, command := range f.Commands {
			adapted := d.adaptCommand(st, f, pods[f.Subject.Node], command)
			if adapted == "" {
				continue
			}
			commands = append(commands, adapted)
			inMessage := strings.NewReplacer("run: "+command, "run: "+adapted)
			f.What, f.Text = inMessage.Replace(f.What), inMessage.Replace(f.Text)
		}
		f.Commands = commands
	}
}

// addTLSFlags adds the node's TLS files to the redis-cli commands of f, if its master uses TLS. Redis
// requires a client certificate by default.
func (d Deployment) addTLSFlags(st *raftfsm.State, f *Finding) {
	m, known := st.Master(f.Subject.Master)
	if !known || f.Code == "sentinels_active" { // the latter connects to Redis Sentinel
		return
	}
	words := []string{"redis-cli"}
	switch {
	case m.Options.TLS == "yes": // redisCLI has added --tls
	case m.Options.TLS == "" && d.RedisTLS:
		words = append(words, "--tls")
	default:
		return
	}
	for _, flag := range [][]string{
		{"--cacert", d.RedisCAFile},
		{"--cacertdir", d.RedisCADir},
		{"--cert", d.RedisCertFile},
		{"--key", d.RedisKeyFile},
	} {
		if flag[1] != "" {
			words = append(words, flag...)
		}
	}
	withFlags := strings.NewReplacer("redis-cli -h ", shellJoin(words...)+" -h ")
	f.What, f.Text, f.Advice = withFlags.Replace(f.What), withFlags.Replace(f.Text), withFlags.Replace(f.Advice)
	f.Commands = slices.Clone(f.Commands) // the original slice may belong to a cached finding
	for i, command := range f.Commands {
		f.Commands[i] = withFlags.Replace(command)
	}
}

// adaptCommand returns the equivalent of a command of f, or "" if there is none. node is the pod of
// the node that f is about. The image has no shell and no system tools.
func (d Deployment) adaptCommand(st *raftfsm.State, f *Finding, node pod, command string) string {
	program, args, _ := strings.Cut(command, " ")
	switch {
	case program == "redis-cli":
		return d.adaptRedisCLI(f, args)
	case program == "sentinelctl" && strings.HasPrefix(args, "tls "): // it runs next to the CA key
		return command
	case program == "sentinelctl" && connectsToRedis(args):
		return d.adaptRedisLogin(st, f, node, args)
	case program == "sentineld", f.Code == "lost_writes": // they read the node's files
		return node.exec(command)
	case program == "sentinelctl":
		return podAt(d.Host).exec(command)
	case f.Code == "dns_unavailable" && d.Platform == InKubernetes:
		return "kubectl get pods -n kube-system -l k8s-app=kube-dns"
	case program == "rm":
		return ""
	case program == "journalctl":
		return node.kubectl("logs --tail 50")
	case program == "ss" && f.Subject.Master != "": // the advice is to run it on the Redis host
		return cmp.Or(podAt(f.Instance.Host).kubectl("debug -it --image busybox --profile restricted",
			"-- netstat -tn"), command)
	}
	return node.kubectl("describe pod")
}

// connectsToRedis reports whether sentinelctl, with the given arguments, needs its own credentials for Redis.
func connectsToRedis(args string) bool {
	return slices.ContainsFunc([]string{"lost-writes copy ", "lost-writes replay ", "data restore "},
		func(command string) bool { return strings.HasPrefix(args, command) })
}

// adaptRedisLogin returns a command that runs sentinelctl with the flags for Redis. If possible, it runs in a Redis
// pod of the Helm chart, because shared nodes do not have the group's Secret. Elsewhere, it prompts for the password.
func (d Deployment) adaptRedisLogin(st *raftfsm.State, f *Finding, node pod, args string) string {
	subcommand := strings.SplitN(args, " ", 3) // The flags must precede any "--".
	words, program, at := subcommand[:2:2], "sentinelctl", cmp.Or(node, podAt(d.Host))
	if d.RedisTLS && d.RedisCAFile != "" {
		words = append(words, "--redis-cacert", d.RedisCAFile)
	}
	if m, known := st.Master(f.Subject.Master); known {
		if a := cmp.Or(f.Instance, m.Address); d.HasChartConfigFile != nil && IsChartPod(a, d.HasChartConfigFile(a)) {
			program, at = "/tools/sentinelctl", podAt(a.Host)
			if !m.Options.AuthPass.IsZero() {
				words = append(words, "--redis-password-file", "/secret/password")
			}
		}
	}
	return at.exec(program + " " + shellJoin(words...) + " " + subcommand[2])
}

// adaptRedisCLI returns a command that runs redis-cli in the pod that args, from [redisCLI], connect
// to.
func (d Deployment) adaptRedisCLI(f *Finding, args string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(args, "-h "), " ")
	p := podAt(host)
	switch {
	case p == (pod{}), f.Code == "sentinels_active": // the latter contains a second command
		return "redis-cli " + args
	case strings.HasSuffix(args, " PING"): // the pod may not be running
		return p.kubectl("describe pod")
	case d.RedisTLS && d.RedisCAFile != "":
		args = shellJoin("--tls", "--cacert", d.RedisCAFile) + " " + args
	}
	// The root file system of the pod is read-only.
	return p.exec("redis-cli " + strings.Replace(args, " --rdb ", " --rdb /data/", 1))
}

// containerAdvice replaces the catalogue's advice in any container, by code.
var containerAdvice = map[string]string{
	"node_silent": "start the container of node {node}. If it is already running, check that its gRPC port is " +
		"reachable. The node remains a member while it is down",
	"node_lagging":      "if this persists, check the volume and the container log of node {node}",
	"node_unregistered": "check the log of the node's container",
	"node_removed": "stop the container of node {node}. If you restart it with an empty volume, it joins as a " +
		"new member",
	"config_fault": "fix the configuration of node {node}, then validate it in the node's container",
	"disk_full":    "expand the volume of node {node} now. Do not delete files in the data directory",
	"node_not_repaired": checkHardwareAdvice + beforeReplacementAdvice +
		"Then start its container again with an empty volume" + replacementAdvice,
	"node_repaired": checkHardwareAdvice + setAsideAdvice + ". The image has no shell, so use the host or another " +
		"container that mounts the volume",
}

// kubernetesAdvice takes precedence over containerAdvice in Kubernetes.
var kubernetesAdvice = map[string]string{
	"node_silent": "check why the pod of node {node} is not running. If it is running, check the network " +
		"policies for its gRPC port. The node remains a member while it is down",
	"node_removed": "scale down the StatefulSet. To add node {node} again instead, delete its pod. Outside the " +
		"Helm chart, also delete its PersistentVolumeClaim",
	"default_user_privileged": "with the Helm chart, follow docs/guides/kubernetes-passwords.md, under " +
		"\"Separate the administrator from the applications\"",
	"dns_unavailable":          "check the cluster's DNS pods, and that the network policies allow DNS traffic",
	"reload_pending":           "restart the pod of node {node}, or revert the change",
	"restart_pending":          "restart the pod of node {node} at a convenient time, or revert the change",
	"bootstrap_expect_differs": "if you have scaled the StatefulSet, restart its older pods, one at a time",
	"node_not_repaired": checkHardwareAdvice + beforeReplacementAdvice +
		"Then delete its PersistentVolumeClaim and its pod" + replacementAdvice,
}

// secretCodes are the findings that a changed Secret causes. secretAdvice precedes their advice.
var secretCodes = []string{
	"login_rejected", "former_login", "masterauth_wrong", "cluster_secret_differs", causeCredentials,
}

const secretAdvice = "the Kubernetes Secret may have changed. Pods of the Helm chart apply a change within about " +
	"90 s, and other pods when they restart. If the Secret has not changed, "
