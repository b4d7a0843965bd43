package session

import sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"

// AllowsConfigRewrite reports whether CONFIG REWRITE may be sent to the instances of m. A node that is older than
// the option config-rewrite does not report it.
func AllowsConfigRewrite(m *sentinelv1.Master) bool {
	o := m.GetOptions()
	return o == nil || o.ConfigRewrite == nil || o.GetConfigRewrite()
}
