package chart

import "testing"

func TestZoneAwarenessSpreadsPodsAndPassesZoneToContainers(t *testing.T) {
	const (
		label     = "topology.kubernetes.io/zone"
		fromLabel = `{fieldRef: {fieldPath: "metadata.labels['` + label + `']"}}`
		preferred = "affinity podAntiAffinity preferredDuringSchedulingIgnoredDuringExecution "
		required  = "affinity podAntiAffinity requiredDuringSchedulingIgnoredDuringExecution "
	)
	m := render(t, chartDir, "redis.antiAffinity=required")
	m.want(t, fields{
		nodePod + preferred + "0 podAffinityTerm topologyKey":  "kubernetes.io/hostname",
		nodePod + preferred + "1 podAffinityTerm topologyKey":  label,
		redisPod + preferred + "0 podAffinityTerm topologyKey": label,
		redisPod + required + "0 topologyKey":                  "kubernetes.io/hostname",
		redisPod + required + "1":                              "null",
		node + "env SENTINELD_CONF_ZONE valueFrom":             fromLabel,
		redis + "env SENTINELD_POD_ZONE valueFrom":             fromLabel,
	})
	wantEqual(t, "selector", m.get(nodePod+preferred+"1 podAffinityTerm labelSelector"),
		m.get("StatefulSet/r-nodes spec selector"))

	render(t, chartDir, "zoneAware=false,redis.antiAffinity=required").wantNowhere(t, label)
}
