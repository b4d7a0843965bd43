package kube

import (
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/wait"
)

var lab = flag.String("lab", "", "the directory of the cluster that lab.sh created for the tests")

const (
	domain    = ".default.svc.cluster.local"
	byService = "by the Service"
	// waitLimit is the time limit of every wait. The limits of a fault are checked afterwards.
	waitLimit = 150 * time.Second
)

// release is a Helm release and the applications that write to it continuously.
type release struct {
	*testing.T
	name, chart string
	// nodes is the name of the release that has the nodes.
	nodes          string
	user, password string
	tls            *tls.Config
	writers        []*application
}

// newRelease returns a release that is not installed yet. It is uninstalled when the test ends.
func newRelease(t *testing.T, name, chart string) *release {
	t.Helper()
	if *lab == "" {
		t.Skip("needs the cluster of lab.sh: make test-kube")
	}
	r := &release{T: t, name: name, chart: chart, nodes: name}
	t.Cleanup(func() {
		if t.Failed() {
			r.describe()
		}
		r.run("helm uninstall --ignore-not-found " + name)
		r.run("kubectl delete pods --now --wait=false" + r.selector())
	})
	return r
}

// selector returns the kubectl flag that selects the release's objects.
func (r *release) selector() string { return " -l app.kubernetes.io/instance=" + r.name }

// try runs a shell command and returns its output.
func try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*waitLimit)
	defer cancel()
	var stderr strings.Builder
	c := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	c.Stderr, c.WaitDelay = &stderr, time.Second
	out, err := c.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", line, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// run runs a shell command and returns its output. It fails the test if the command fails.
func (r *release) run(line string) string {
	r.Helper()
	out, err := try(line)
	if err != nil {
		r.Fatal(err)
	}
	return out
}

// retry runs a shell command until it succeeds.
func (r *release) retry(line string) {
	r.Helper()
	poll.For(r.T, "the command succeeds", func(context.Context) error { _, err := try(line); return err })
}

// poll waits for the cluster. Its interval is long because most checks start kubectl.
var poll = wait.Poller{Limit: waitLimit, Interval: 500 * time.Millisecond}

// ctl returns the shell command that runs sentinelctl in the first node's pod.
func (r *release) ctl(args string) string {
	return "kubectl exec -i " + r.nodes + "-nodes-0 -- sentinelctl " + args
}

func (r *release) describe() {
	for _, line := range []string{
		"kubectl get pods -o wide", "kubectl events --types=Warning | tail -n 15", r.ctl("status"), r.ctl("history"),
		r.ctl("events | tail -n 80"), "kubectl logs --prefix --tail 20" + r.selector(),
	} {
		out, _ := try(line + " 2>&1")
		r.Logf("%s\n%s", line, strings.ReplaceAll(out, domain, ""))
	}
}

// helm installs the chart, or changes some of its values.
func (r *release) helm(values string) {
	r.Helper()
	r.run(fmt.Sprintf("helm upgrade --install --reuse-values %s %s/bin/%s --set 'nodes.image=localhost/sentineld:1,%s'",
		r.name, *lab, r.chart, values))
}

// uninstall removes the release, and waits until its pods are gone. Helm's own --wait sometimes
// fails while they terminate.
func (r *release) uninstall() {
	r.Helper()
	r.run(
		fmt.Sprint("helm uninstall ", r.name, " && kubectl wait --for delete pods --timeout ", waitLimit, r.selector()),
	)
}

func (r *release) secret(name, key string) string {
	r.Helper()
	return r.run("kubectl get secret " + name + " -o jsonpath={.data." + key + "} | base64 -d")
}

// waitReady waits until all pods are up to date and ready.
func (r *release) waitReady() {
	r.Helper()
	r.run(fmt.Sprint("kubectl rollout status statefulset --timeout ", waitLimit, r.selector()))
}

// waitHealthy waits until it is safe to stop a pod, and then checks that there is exactly one
// master.
func (r *release) waitHealthy() {
	r.Helper()
	r.waitReady()
	if r.chart == usualChart {
		poll.For(r.T, "the Sentinels agree", r.sentinelsAgree)
	} else {
		r.retry(r.ctl("status --wait healthy --max-wait 20s"))
	}
	r.master()
}

// waitNoFindings waits until clients are served, and status reports neither a problem nor a warning.
func (r *release) waitNoFindings() {
	r.Helper()
	r.waitVerdict("Clients are served. No problems found")
}

// waitVerdict waits until status prints the given line.
func (r *release) waitVerdict(line string) {
	r.Helper()
	r.retry(r.ctl("status | tee /dev/stderr | grep -x '" + line + "'"))
}

// lastStart waits for all pods, and returns the start time of the newest container. Kubernetes
// rounds that time down to a second.
func (r *release) lastStart() time.Time {
	r.Helper()
	r.waitReady()
	all := strings.Fields(r.run("kubectl get pods -o jsonpath={..containerStatuses..running.startedAt}" + r.selector()))
	last, err := time.Parse(time.RFC3339, slices.Max(append(all, "")))
	if err != nil {
		r.Fatal(err)
	}
	return last
}

// host returns the DNS name of a Redis pod.
func (r *release) host(pod string) string { return pod + "." + r.name + "-redis" + domain }

// master returns the pod that reports the master role. It fails the test unless there is exactly
// one.
func (r *release) master() string {
	r.Helper()
	var masters []string
	for pod := range strings.FieldsSeq(r.run("kubectl get pods -o jsonpath={.items[*].metadata.name}" + r.selector() +
		",app.kubernetes.io/component=redis")) {
		if r.info(r.host(pod), "Replication", "role") == "master" {
			masters = append(masters, pod)
		}
	}
	if len(masters) != 1 {
		r.Fatalf("masters: %v; want one", masters)
	}
	return masters[0]
}

func (r *release) info(host, section, field string) (value string) {
	r.Helper()
	c := r.client(host + ":6379")
	defer func() { _ = c.Close() }()
	poll.For(r.T, host+" responds to INFO", func(ctx context.Context) error {
		info := c.InfoMap(ctx, section)
		value = info.Item(section, field)
		return info.Err()
	})
	return value
}

func (r *release) client(addr string) *redis.Client { return redis.NewClient(r.options(addr)) }

func (r *release) options(addr string) *redis.Options {
	return &redis.Options{
		Addr: addr, Username: r.user, Password: r.password, TLSConfig: r.tls, DialTimeout: time.Second,
		ReadTimeout: time.Second, MaxRetries: -1, DialerRetries: 1,
	}
}

// startWriters starts the applications.
func (r *release) startWriters() {
	r.writeBySentinel(r.name + "-sentinel")
	if r.chart != usualChart {
		r.writers = append(r.writers, startApplication(r.T, byService, r.client(r.name+"-master"+domain+":6379")))
	}
}

// writeBySentinel starts an application that knows one Sentinel host, and discovers the other
// Sentinels there.
func (r *release) writeBySentinel(host string) {
	// Set the timeout on the dialer. DialTimeout also covers the master lookup, and go-redis stays
	// with an unresponsive Sentinel that uses it up.
	dialer := &net.Dialer{Timeout: time.Second}
	dial := dialer.DialContext
	if r.tls != nil {
		dial = (&tls.Dialer{NetDialer: dialer, Config: r.tls}).DialContext
	}
	r.writers = append(r.writers,
		startApplication(r.T, "by Sentinel "+host, redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "mymaster", SentinelAddrs: []string{host + domain + ":26379"}, SentinelUsername: r.user,
			SentinelPassword: r.password,
			Username:         r.user, Password: r.password, Dialer: dial, ReadTimeout: time.Second, MaxRetries: -1,
			DialerRetries: 1,
		})))
}

// waitWriting waits until every application writes.
func (r *release) waitWriting() {
	r.Helper()
	for _, w := range r.writers {
		w.waitWriting(r.T)
	}
}

// fault is a row of the table in docs/reference/helm-chart.md.
type fault struct {
	name string
	do   func(r *release)
	// maxPause limits the longest pause of an application. An application that connects through the
	// Service may take serviceExtra longer.
	maxPause, serviceExtra time.Duration
	// fromLastPod is true if pauses count only from the start of the last pod.
	fromLastPod bool
	// mayLose is how many acknowledged writes of an application may be lost.
	mayLose int
}

// runFaults injects the faults in order while the applications write. With Redis Sentinel, the
// results are logged but the limits do not apply.
func (r *release) runFaults(faults ...fault) {
	for _, f := range faults {
		if !r.Run(f.name, func(t *testing.T) { sub := *r; sub.T = t; sub.measure(f) }) {
			r.FailNow()
		}
	}
}

func (r *release) measure(f fault) {
	begun := time.Now()
	since := begun
	f.do(r)
	r.waitWriting()
	r.waitHealthy()
	r.waitWriting()
	if f.fromLastPod {
		since = r.lastStart()
	}
	for _, w := range r.writers {
		pause, bound, lost := w.longestPause(since), f.maxPause, 0
		if w.name == byService {
			bound += f.serviceExtra
		}
		poll.For(r.T, "the writes are read back", func(ctx context.Context) (err error) {
			lost, err = w.lost(ctx)
			return err
		})
		r.Logf("%s: longest pause %d ms, counted %d ms, limit %v; %d writes lost", w.name,
			w.longestPause(begun).Milliseconds(), pause.Milliseconds(), bound, lost)
		if r.chart != usualChart && (pause >= bound || lost > f.mayLose) {
			r.Errorf("%s: the pause or the number of lost writes exceeds its limit", w.name)
		}
	}
}
