package kube

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftsentinel/raftsentinel/test/docs"
	"github.com/raftsentinel/raftsentinel/test/tier"
	"github.com/raftsentinel/raftsentinel/test/writer"
)

// TestGuideProceduresWorkAsWritten runs the procedures of the guides as they are written, on one release.
func TestGuideProceduresWorkAsWritten(t *testing.T) {
	r := newRelease(t, "cache", "chart")
	r.helm("redis.image=localhost/redis:8,metrics.enabled=true,metrics.image=localhost/exporter:1")
	r.waitReady()
	r.waitNoFindings()
	step := func(name string, do func(*release)) {
		t.Run(name, func(t *testing.T) {
			sub := *r
			sub.T, sub.password = t, r.secret("cache-sentineld", "password")
			sub.waitHealthy()
			do(&sub)
		})
	}
	step("rotation", rotate)
	step("restore", restore)
	if tier.Long() {
		step("backup and restore with Jobs", restoreWithJob)
		step("volume with an RDB file", startFromRDB)
		step("overwritten Secret", overwriteSecret)
	}
}

// guide returns the n code blocks of a section in docs/guides.
func (r *release) guide(page, heading string, n int) []string {
	r.Helper()
	return docs.CodeBlocks(r.T, *lab+"/bin/guides/"+page, heading, n)
}

// shell returns a function that runs scripts as if in one shell session, in a temporary directory.
func (r *release) shell() func(script string) {
	dir := r.TempDir()
	return func(script string) {
		r.Helper()
		r.run(
			"set -ae; cd " + dir + "; touch session; . ./session\n" + script + "\n{ export -p; declare -f; } >session",
		)
	}
}

// startStrictWriters starts applications with the current password, one of which authenticates
// again for each write. The result stops them, and fails the test if a write failed or was lost.
func (r *release) startStrictWriters() (stop func()) {
	r.writers = nil
	r.startWriters()
	r.writeWithNewConnections()
	r.waitWriting()
	started := r.writers
	return func() {
		for _, w := range started {
			w.waitWriting(r.T)
			failed, first := w.Failures()
			w.Stop()
			lost, err := w.lost(r.Context())
			_ = w.client.Close() // It would keep trying its password after a rotation, and the nodes would warn of that.
			r.Logf("%s: %d writes, %d failed, %d lost", w.name, w.Count(), failed, lost)
			if failed > 0 || lost > 0 || err != nil {
				r.Errorf("%s: want no failed or lost write; first failure: %v; read error: %v", w.name, first.Err, err)
			}
		}
	}
}

// writeWithNewConnections starts an application that opens a connection for each write.
func (r *release) writeWithNewConnections() {
	o := r.options(r.name + "-master" + domain + ":6379")
	o.ConnMaxLifetime = time.Millisecond
	r.writers = append(r.writers, startApplication(r.T, "with new connections", redis.NewClient(o)))
}

// checkPassword fails the test unless every pod accepts, or every pod rejects, a password.
func (r *release) checkPassword(password string, valid bool) {
	r.Helper()
	for n := range 3 {
		for component, port := range map[string]int{"redis": 6379, "nodes": 26379} {
			o := r.options(fmt.Sprintf("%[1]s-%[2]d.%[1]s%[3]s:%[4]d", r.name+"-"+component, n, domain, port))
			o.Password = password
			o.ReadTimeout += time.Second // A node delays its reply after repeated authentication failures.
			c := redis.NewClient(o)
			if err := c.Ping(r.Context()).Err(); valid && err != nil || !valid && !redis.IsAuthError(err) {
				r.Errorf("%s: got %v; want the password to be valid: %t", o.Addr, err, valid)
			}
			_ = c.Close()
		}
	}
}

// checkDefaultUser fails the test unless the password is limited to the permissions of an application on every node,
// or on none.
func (r *release) checkDefaultUser(password string, limited bool) {
	r.Helper()
	for n := range 3 {
		o := r.options(fmt.Sprintf("%[1]s-nodes-%[2]d.%[1]s-nodes%[3]s:26379", r.nodes, n, domain))
		o.Username, o.Password = "", password
		c := redis.NewClient(o)
		if err := c.ACLList(r.Context()).Err(); limited && !redis.IsPermissionError(err) || !limited && err != nil {
			r.Errorf("ACL LIST at %s: got %v; want the default user to be limited: %t", o.Addr, err, limited)
		}
		_ = c.Close()
	}
}

func rotate(r *release) {
	steps, sh := r.guide("kubernetes-passwords.md", "Rotate the password and the cluster secret", 4), r.shell()
	old, stopOld := r.password, r.startStrictWriters()
	sh(steps[0])
	sh(steps[1])
	r.password = r.secret("cache-sentineld", "secondary-password")
	r.checkPassword(r.password, true)
	stopNew := r.startStrictWriters()
	sh(steps[2])
	r.checkPassword(old, true)
	r.run(r.ctl("doctor"))
	stopOld()
	sh(steps[3])
	r.checkPassword(old, false)
	stopNew()
	r.retry("busybox wget -qO- -Y off http://" + r.host("cache-redis-0") + ":9121/metrics | grep -x 'redis_up 1'")

	// New connections prove masterauth, auth-pass and the cluster secret. Helm must keep the values.
	r.writers = nil
	r.startWriters()
	r.runFaults(fault{name: "pods deleted", maxPause: masterDeleted.maxPause, do: func(r *release) {
		r.helm("redis.replicas=3")
		r.deletePods("cache-nodes-1 " + r.master())
	}})
	r.checkPassword(r.password, true)
	r.waitNoFindings()
}

// backUp writes to the release, and runs the guide's backup command in sh. The result checks that
// the release has the data of that backup, and not the data that was written after it.
func (r *release) backUp(sh func(string)) (check func()) {
	c := r.client("cache-master" + domain + ":6379")
	r.Cleanup(func() { _ = c.Close() })
	w := writer.Start(r.Context(), writer.Options{Prefix: r.Name(), Interval: time.Millisecond}, writer.To(c))
	defer w.Stop()
	poll.For(r.T, "writes before the backup", w.Progress(500))
	before := w.Take()
	first := r.client(r.host("cache-redis-0") + ":6379")
	defer func() { _ = first.Close() }()
	poll.For(r.T, "pod 0 has them", func(ctx context.Context) error {
		return first.Get(ctx, before[len(before)-1].Key).Err()
	})
	sh(r.guide("data-backup.md", "Download a backup to your machine", 1)[0])
	w.Take()
	poll.For(r.T, "writes after the backup", w.Progress(2000))
	after := w.Take()[1:]
	return func() {
		r.waitHealthy()
		if err := r.checkPods(r.Context(), before, after); err != nil {
			r.Errorf("after the restore: %v", err)
		}
		stop := r.startStrictWriters()
		r.Log(r.run(r.ctl("status")))
		stop()
	}
}

func restore(r *release) {
	sh := r.shell()
	check := r.backUp(sh)
	sh(strings.Join(r.guide("data-backup.md", "Restore by restarting the pods", 3), "\n"))
	check()
}

// startFromRDB empties all volumes, and puts an RDB file on the volume of a former replica.
func startFromRDB(r *release) {
	sh := r.shell()
	check := r.backUp(sh)
	replica := "cache-redis-1"
	if r.master() == replica {
		replica = "cache-redis-2"
	}
	sh(
		`volume() { kubectl get pv $(kubectl get pvc data-$1 -o jsonpath={.spec.volumeName}) -o jsonpath={.spec.local.path}; }
		kubectl scale statefulset cache-redis --replicas 0
		kubectl wait --for delete --timeout 2m pod/cache-redis-{0,1,2}
		for n in 0 1 2; do dir=$(volume cache-redis-$n); rm -r "${dir:?}"/*; done
		install -m 644 dump.rdb "$(volume ` + replica + `)"
		kubectl scale statefulset cache-redis --replicas 3`,
	)
	check()
}

func overwriteSecret(r *release) {
	old, stop := r.password, r.startStrictWriters()
	r.run("helm template cache " + *lab + "/bin/chart -s templates/secret.yaml | kubectl apply -f -")
	r.password = r.secret("cache-sentineld", "password")
	r.retry(r.ctl("status | grep 'Secret was overwritten'"))
	r.Log(r.run(r.ctl("status || true")))
	stop()
	before := r.writers[0].Acknowledged()
	r.writers = nil
	r.startWriters()
	r.waitWriting()
	// Some pods may not accept the new password yet, so only the loss of writes is limited.
	r.runFaults(fault{name: "pods restarted", maxPause: waitLimit, do: func(r *release) {
		r.run(r.guide("kubernetes-passwords.md", "Recover from an overwritten Secret", 1)[0])
	}})
	r.checkPassword(old, false)

	// This time, all pods stop before any of them has seen the new Secret.
	uncordon := r.cordonHosts()
	defer uncordon()
	r.deletePods(r.selector())
	r.run("helm template cache " + *lab + "/bin/chart -s templates/secret.yaml | kubectl apply -f -")
	uncordon()
	old, r.password, r.writers = r.password, r.secret("cache-sentineld", "password"), nil
	r.waitHealthy()
	r.checkPassword(old, false)
	r.startWriters()
	r.waitWriting()
	if missing, err := writer.Missing(r.Context(), r.writers[0].client, before); err != nil || len(missing) > 0 {
		r.Errorf("%d acknowledged writes are missing: %v", len(missing), err)
	}
}
