package chart

import (
	"strings"
	"testing"
)

const (
	redisPod    = "StatefulSet/r-redis spec template spec "
	nodePod     = "StatefulSet/r-nodes spec template spec "
	redis       = redisPod + "containers redis "
	exporter    = redisPod + "containers metrics "
	node        = nodePod + "containers sentineld "
	redisConf   = redis + "env REDIS_CONF value"
	nodeConf    = "ConfigMap/r-nodes data sentineld.conf"
	secretItems = "volumes secret projected sources 0 secret items"
	secretRef   = " valueFrom secretKeyRef"
)

// valueCase is a value and the field that it must change.
type valueCase struct{ set, path, want string }

// checkValues renders each case separately, with prefix before its value.
func checkValues(t *testing.T, prefix string, cases []valueCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.set, func(t *testing.T) {
			render(t, chartDir, prefix+c.set).want(t, fields{c.path: c.want})
		})
	}
}

func containerCases(container string) []valueCase {
	return []valueCase{
		{"image=example:1", container + "image", "example:1"},
		{"imagePullPolicy=Never", container + "imagePullPolicy", "Never"},
		{"resources.limits.memory=1Gi", container + "resources limits", "{memory: 1Gi}"},
		{"extraEnvVars[0].name=X", container + "env X", "{name: X}"},
		{
			"containerSecurityContext.readOnlyRootFilesystem=false", container + "securityContext",
			"{readOnlyRootFilesystem: false, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}",
		},
	}
}

func TestPodValuesApplyToRedisAndNodeStatefulSets(t *testing.T) {
	for component, container := range map[string]string{"redis": redis, "nodes": node} {
		t.Run(component, func(t *testing.T) {
			set := "StatefulSet/r-" + component + " spec "
			metadata, pod, claim := set+"template metadata ", set+"template spec ", set+"volumeClaimTemplates 0 "
			checkValues(t, component+".", containerCases(container))
			checkValues(t, component+".", []valueCase{
				{"podAnnotations.a=b", metadata + "annotations a", "b"},
				{"podLabels.a=b", metadata + "labels a", "b"},
				{"podLabels.a=b", set + "selector matchLabels a", "null"},
				{`podLabels.app\.kubernetes\.io/name=x`, metadata + "labels app.kubernetes.io/name", "sentineld"},
				{"extraContainers[0].name=x", pod + "containers 1", "{name: x}"},
				{"extraInitContainers[0].name=x", pod + "initContainers x", "{name: x}"},
				{"extraVolumes[0].name=x", pod + "volumes x", "{name: x}"},
				{"extraVolumeMounts[0].name=x", container + "volumeMounts x", "{name: x}"},
				{"pod.containers[0].name=x", pod + "containers 1", "{name: x}"},
				{"pod.initContainers[0].name=x", pod + "initContainers x", "{name: x}"},
				{"pod.volumes[0].name=x", pod + "volumes x", "{name: x}"},
				{"pod.securityContext.runAsUser=7", pod + "securityContext", "{runAsUser: 7}"},
				{"pod.enableServiceLinks=true", pod + "enableServiceLinks", "true"},
				{"pod.terminationGracePeriodSeconds=90", pod + "terminationGracePeriodSeconds", "90"},
				{"persistence.annotations.a=b", claim + "metadata", "{name: data, annotations: {a: b}}"},
				{"persistence.enabled=true", claim + "apiVersion", "v1"},
				{"persistence.enabled=true", claim + "kind", "PersistentVolumeClaim"},
			})
		})
	}
	checkValues(t, "", []valueCase{
		{"nodes.imagePullPolicy=Never", redisPod + "initContainers 0 imagePullPolicy", "Never"},
		{"redis.containerSecurityContext.runAsUser=7", redisPod + "initContainers 0 securityContext runAsUser", "7"},
	})
}

func TestServiceValuesApplyToMasterAndReplicaServices(t *testing.T) {
	for value, service := range map[string]string{
		"service": "Service/r-master ", "replicasService": "Service/r-replicas ",
	} {
		t.Run(value, func(t *testing.T) {
			checkValues(t, value+".", []valueCase{
				{"type=LoadBalancer", service + "spec type", "LoadBalancer"},
				{"type=LoadBalancer", "Service/r-sentinel spec type", "null"},
				{"annotations.a=b", service + "metadata annotations", "{a: b}"},
				{"nodePort=30001", service + "spec ports redis nodePort", "30001"},
				{"loadBalancerSourceRanges={10.0.0.0/8}", service + "spec loadBalancerSourceRanges", "[10.0.0.0/8]"},
			})
		})
	}
}

func TestMetricsValuesConfigureExporterAndServiceMonitor(t *testing.T) {
	const monitor = "ServiceMonitor/r-redis "
	render(t, chartDir, allObjects).wantNowhere(t, "9121")

	m := render(t, chartDir, withExporter)
	m.want(t, fields{
		exporter + "env REDIS_ADDR value":                             "redis://127.0.0.1:6379",
		exporter + "env REDIS_PASSWORD" + secretRef:                   "{name: r-sentineld, key: password}",
		exporter + "env REDIS_EXPORTER_DISABLE_SCRAPE_ENDPOINT value": `"true"`,
		"Service/r-redis spec ports metrics port":                     "9121",
		monitor + "spec endpoints 0 port":                             "metrics",
	})
	wantEqual(t, "selector", m.get(monitor+"spec selector matchLabels"), m.get("Service/r-redis metadata labels"))

	checkValues(t, withExporter+",metrics.", containerCases(exporter))
	checkValues(t, withExporter+",", []valueCase{
		{"tlsSecret=x", exporter + "env REDIS_ADDR value", "rediss://127.0.0.1:6379"},
		{"tlsSecret=x", exporter + "env REDIS_EXPORTER_SKIP_TLS_VERIFICATION value", `"true"`},
		{"networkPolicy.enabled=true", "NetworkPolicy/r-sentineld spec ingress 1 ports 6", "{port: 9121}"},
		{"metrics.serviceMonitor.interval=5s", monitor + "spec endpoints 0 interval", "5s"},
		{"metrics.serviceMonitor.labels.a=b", monitor + "metadata labels a", "b"},
		{"monitoring.labels.a=b", monitor + "metadata labels a", "b"},
		{"metrics.serviceMonitor.enabled=false", monitor, "null"},
		{"metrics.enabled=false", monitor, "null"},
		{"redis.enabled=false", monitor, "null"},
	})
}

func TestCustomSecretKeysApplyOnlyToExistingSecret(t *testing.T) {
	const keys = withExporter + ",users.app=+@all,users.other=+@all,auth.existingSecretPasswordKey=p," +
		"auth.existingSecretClusterSecretKey=c,auth.existingSecretUserKeys.app=a"
	for _, secret := range []string{",existingSecret=own", ",auth.existingSecret=own"} {
		render(t, chartDir, keys+secret).want(t, fields{
			"Secret/r-sentineld":                        "null",
			redis + "env PASSWORD" + secretRef:          "{name: own, key: p}",
			node + "env PASSWORD" + secretRef:           "{name: own, key: p}",
			exporter + "env REDIS_PASSWORD" + secretRef: "{name: own, key: p}",
			redis + "env PASSWORD_app" + secretRef:      "{name: own, key: a}",
			redis + "env PASSWORD_other" + secretRef:    "{name: own, key: password-other}",
			redisPod + secretItems + " 0":               "{key: p, path: password}",
			nodePod + secretItems + " 1":                "{key: c, path: cluster-secret}",
		})
	}
	// A generated Secret keeps its key names, and therefore its passwords.
	render(t, chartDir, keys).want(t, fields{redis + "env PASSWORD" + secretRef: "{name: r-sentineld, key: password}"})
}

func TestDisablingAuthRemovesPasswordsButKeepsClusterSecret(t *testing.T) {
	render(t, chartDir, "").wantNowhere(t, "protected-mode")

	m := render(t, chartDir, withExporter+",auth.enabled=false")
	m.wantNowhere(t, "PASSWORD", "password", "requirepass", "masterauth", "auth-pass")
	m.wantLine(t, redisConf, "protected-mode no")
	m.wantLine(t, nodeConf, "protected-mode no")
	m.wantLine(t, nodeConf, "cluster-secret-file /secret/cluster-secret")
	m.want(t, fields{
		nodePod + secretItems:         "[{key: cluster-secret, path: cluster-secret}]",
		redisPod + "volumes secret":   "null",
		redis + "volumeMounts secret": "null",
	})
	if m.get("Secret/r-sentineld data cluster-secret") == nil {
		t.Error("the cluster secret is not generated")
	}

	const externalNodes = "nodes.enabled=false,redis.endpoints={nodes:26479}"
	render(t, chartDir, externalNodes+",auth.enabled=false")
	wantRejected(t, chartDir, externalNodes, "existingSecret")
}

func TestBundledModulesAreLoadedOnlyIfEnabled(t *testing.T) {
	render(t, chartDir, "").wantNowhere(t, "loadmodule")
	m := render(t, chartDir, "redis.loadBundledModules=true")
	for _, module := range []string{"redisbloom", "redisearch", "redistimeseries", "rejson"} {
		m.wantLine(t, redisConf, "loadmodule /usr/local/lib/redis/modules/"+module+".so")
	}
}

func TestFenceValueIsRendered(t *testing.T) {
	render(t, chartDir, "masterOptions.fence=on").wantLine(t, nodeConf, "sentinel fence mymaster on")
}

func TestReplicateUsersIsRejected(t *testing.T) {
	const message = "masterOptions must not have replicate-users"
	wantRejected(t, chartDir, "masterOptions.replicate-users=yes", message)
	wantRejected(t, chartDir, "masterOptions.Replicate-Users=yes", message)
	wantRejected(
		t,
		chartDir,
		"nodes.enabled=false,existingSecret=own,redis.endpoints={nodes:26479},masterOptions.replicate-users=yes",
		message,
	)
}

func TestSynchronousValueEnablesSyncReplicationAndAnnounceProxy(t *testing.T) {
	render(t, chartDir, "").wantNowhere(t, "sync-replication", "announce-proxy", "repl-backlog-size")

	m := render(t, chartDir, "synchronous=true")
	m.wantLine(t, nodeConf, "sentinel sync-replication mymaster on")
	m.wantLine(t, nodeConf, "sentinel announce-proxy mymaster yes")
	m.wantLine(t, nodeConf, "sentinel down-after-milliseconds mymaster 5000")
	m.wantLine(t, nodeConf, "proxy mymaster 26779")
	m.wantLine(t, redisConf, "repl-backlog-size 16mb")

	m = render(t, chartDir,
		"synchronous=true,masterOptions.sync-replication=strict,masterOptions.announce-proxy=cache.example.org:6379")
	m.wantLine(t, nodeConf, "sentinel sync-replication mymaster strict")
	m.wantLine(t, nodeConf, "sentinel announce-proxy mymaster cache.example.org:6379")
	m.wantNowhere(t, "sync-replication mymaster on", "announce-proxy mymaster yes")

	const noEffect = "synchronous=true has no effect"
	wantRejected(t, chartDir, "synchronous=true,redis.enabled=false", noEffect)
	wantRejected(t, chartDir,
		"synchronous=true,nodes.enabled=false,existingSecret=own,redis.endpoints={nodes:26479}", noEffect)
}

func TestInvalidValuesAreRejected(t *testing.T) {
	wantRejected(t, chartDir, "service.type=Public", "/service/type")
	wantRejected(t, chartDir, "redis.imagePullPolicy=Sometimes", "/redis/imagePullPolicy")
	wantRejected(t, chartDir, "metrics.enable=true", "'enable' not allowed")
	wantRejected(t, chartDir, "fullnameOverride=a.b", "/fullnameOverride")
	wantRejected(t, chartDir, "nameOverride="+strings.Repeat("a", 45), "at most 46 characters")
}

func TestSecondarySecretKeysAreMounted(t *testing.T) {
	render(t, chartDir, "existingSecret=own,auth.existingSecretPasswordKey=p,users.app=+@all").want(t, fields{
		redisPod + "volumes secret projected sources 1 secret": `{name: own, optional: true, items: [
			{key: secondary-p, path: secondary-password}, {key: secondary-password-app, path: secondary-password-app}]}`,
	})
}

func TestLivenessProbeDependsOnDownAfter(t *testing.T) {
	checkValues(t, "metrics.enabled=true,", []valueCase{
		{"masterOptions.down-after-milliseconds=5000", redis + "livenessProbe failureThreshold", "8"},
		{"masterOptions.down-after-milliseconds=120000", redis + "livenessProbe failureThreshold", "31"},
	})
}
