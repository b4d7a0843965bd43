package raftfsm

// ConfigRewriteOption is the name of the option behind [Options.ConfigRewrite].
const ConfigRewriteOption = "config-rewrite"

// StartedSafelySinceRewrite reports whether the running process started as a replica of the unused address, and did
// so after config-rewrite was turned off. Only such a start shows that no other replicaof line applies.
func (in Instance) StartedSafelySinceRewrite() bool {
	return in.RunID != "" && in.SafeStartRunID == in.RunID && in.RewrittenRunID != in.RunID
}

// recordRewrittenProcesses sets [Instance.RewrittenRunID] when config-rewrite is turned off.
func (d *draft) recordRewrittenProcesses(m *Master) {
	for _, in := range m.Instances {
		in.RewrittenRunID = in.RunID
		d.putInstance(m, in)
	}
}
