package web

// zoneFamilies lists the metrics about zones. All are absent in a cluster without zones.
var zoneFamilies = []*family{
	nodeMetric("sentineld_node_zone_info", "Always 1. The label shows the zone of this node. Absent if it has none.",
		func(s *scrape, add addSample) {
			if s.st != nil {
				addZone(add, s.st.NodeZone(s.status.RaftID))
			}
		}),
	nodeMetric("sentineld_zone_drained", "1 for each zone that is drained.",
		func(s *scrape, add addSample) {
			if s.st == nil {
				return
			}
			for _, drain := range s.st.ZoneDrains() {
				addZone(add, drain.Zone)
			}
		}),
	labelledMasterMetric("sentineld_master_zone_info",
		"Always 1. The label shows the zone of the recorded master. Absent if it is unknown.",
		func(r *masterView, add addSample) { addZone(add, r.m.Zone()) }),
	labelledMasterMetric("sentineld_master_home_zone_info",
		"Always 1. The label shows the master's home zone. Absent if it has none.",
		func(r *masterView, add addSample) { addZone(add, r.m.Options.HomeZone) }),
	labelledMasterMetric("sentineld_master_zone_instances",
		"Number of instances in each zone, including the master. Instances without a zone are not counted.",
		addInstancesByZone),
}

// addZone adds a sample of 1 for a zone, unless the zone is unknown.
func addZone(add addSample, zone string) {
	if zone != "" {
		add(1, "zone", zone)
	}
}

// addInstancesByZone adds the number of a group's instances in each known zone.
func addInstancesByZone(r *masterView, add addSample) {
	var zones []string
	counts := map[string]int{}
	for _, in := range r.m.Instances {
		if in.Zone != "" && counts[in.Zone] == 0 {
			zones = append(zones, in.Zone)
		}
		counts[in.Zone]++
	}
	for _, zone := range zones {
		add(float64(counts[zone]), "zone", zone)
	}
}
