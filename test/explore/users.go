package main

// redisUser is the ACL user with which the nodes connect to the instances.
type redisUser struct{ what, rules string }

var (
	sentinelUser = &redisUser{
		"the user of Redis Sentinel",
		"+multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info +client|setname +client|kill " +
			"+script|kill",
	}
	userWithoutPSYNC = &redisUser{"a user without PSYNC", "~* +@all -psync -sync"}
)

const userName, userPassword = "monitor", "secret"

// allChannels gives every user the channels that it would have on Redis 6.0, which has no rules for them.
const allChannels = "acl-pubsub-default allchannels"

// configuration returns the line of redis.conf that creates the user.
func (u *redisUser) configuration() string {
	return "user " + userName + " on >" + userPassword + " " + u.rules
}

// needsAllPermissions reports whether the story uses a feature that is unavailable with a limited user.
func (s *story) needsAllPermissions() bool {
	return s.decision != noDecision || s.hasOption("fence") || s.hasOption("sync-replication") ||
		s.hasOption("keep-lost-writes")
}
