package text

// PromotionCommands names the Redis commands with which an operator promotes a replica. configRewrite is the
// group's option config-rewrite.
func PromotionCommands(configRewrite bool) string {
	if configRewrite {
		return "REPLICAOF NO ONE and CONFIG REWRITE"
	}
	return "REPLICAOF NO ONE"
}

// HowToPersistACL completes the advice "persist it" for a change to a Redis user. configRewrite is the group's option
// config-rewrite.
func HowToPersistACL(configRewrite bool) string {
	if configRewrite {
		return "with ACL SAVE or CONFIG REWRITE"
	}
	return "with ACL SAVE or by editing the configuration file"
}
