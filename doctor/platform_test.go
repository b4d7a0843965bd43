package doctor

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftsentinel/raftsentinel/internal/connfault"
)

const nodePod, redisPod = "n-0.n.ns.svc.cluster.local", "r-0.r.ns.svc.cluster.local"

func TestPlatformIsDetectedFromPIDAndEnvironment(t *testing.T) {
	for _, c := range []struct {
		pid                int
		container, service string
		want               Platform
	}{{7, "", "10.0.0.1", OnHost}, {1, "", "", InContainer}, {7, "oci", "10.0.0.1", InKubernetes}} {
		env := map[string]string{"container": c.container, "KUBERNETES_SERVICE_HOST": c.service}
		if got := PlatformOf(c.pid, func(name string) string { return env[name] }); got != c.want {
			t.Errorf("%+v: got platform %d", c, got)
		}
	}
}

func TestAdviceInContainersOmitsHostOnlyCommands(t *testing.T) {
	hostOnly := regexp.MustCompile(`systemctl|journalctl|timedatectl|getent|df -|/etc/|[{}]`)
	inKubernetes := map[string]string{
		"paused":                 "kubectl exec -it -n ns n-0 -- sentinelctl resume m",
		"writes_blocked":         "kubectl exec -it -n ns r-0 -- redis-cli --tls --cacert /ca -h " + redisPod,
		"instance_silent":        "kubectl describe pod -n ns r-0",
		"login_rejected":         "Secret may have changed",
		"cluster_secret_differs": "Secret may have changed",
	}
	for _, platform := range []Platform{InContainer, InKubernetes} {
		rep := &reporter{report: &report{}, subject: Subject{Node: "a", Master: "m"}}
		for code := range Catalogue {
			rep.addForInstance(at(redisPod), code, "fails")
		}
		d := Deployment{Platform: platform, Host: nodePod, RedisTLS: true, RedisCAFile: "/ca"}
		d.Adapt(stateWithVoters("a"), rep.report.findings)
		for _, f := range rep.report.findings {
			got := f.Advice + "\n" + strings.Join(f.Commands, "\n")
			if hostOnly.MatchString(got) || platform == InKubernetes && !strings.Contains(got, inKubernetes[f.Code]) {
				t.Errorf("%s on platform %d: got %q", f.Code, platform, got)
			}
		}
	}
}

func TestChartPodRestartsSafely(t *testing.T) {
	for _, c := range []struct {
		host          string
		chart, warned bool
	}{{redisPod, true, false}, {redisPod, false, true}, {"r1", true, true}} {
		rep := &reporter{report: &report{}}
		checkRestartSafety(rep, healthyFacts().Groups[0], Instance{
			Addr: at(c.host), ChartConfigFile: c.chart, Settings: map[string]string{
				"save": "", "appendonly": "no", "repl-diskless-sync": "yes", "repl-diskless-sync-delay": "0",
			},
		})
		if got := rep.report.findings; (len(got) > 0) != c.warned {
			t.Errorf("%+v: got findings %v", c, got)
		}
	}
}

func TestDifferentClusterSecretIsReportedAsTheCause(t *testing.T) {
	var l List
	l.Add(CheckResponses(Responses{
		State: stateWithVoters("a", "b", "c"), Silent: silent("b", connfault.SecretsDiffer),
	}))
	if l.PruneAndSort(); len(l.Findings) != 1 || l.Findings[0].Code != "cluster_secret_differs" {
		t.Errorf("got %+v, want only cluster_secret_differs", l.Findings)
	}
	if got := Catalogue["login_rejected"].Effect; slices.Contains([]string{effectNone, effectNoFailover}, got) {
		t.Errorf("a rejected password has the impact %q", got)
	}
}
