package redisconn

import "slices"

// AllowConfigRewrite applies the option config-rewrite to a connection that may have been opened before the option
// changed. If allowed is false, role changes and permission checks omit CONFIG REWRITE, and [Conn.SaveConfig] does
// nothing.
func (c *Conn) AllowConfigRewrite(allowed bool) { c.noConfigRewrite = !allowed }

// omits reports whether a command is a CONFIG REWRITE that must not be sent.
func (c *Conn) omits(command []string) bool {
	return c.noConfigRewrite && slices.Equal(command, configRewriteStep().args)
}
