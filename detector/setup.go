package detector

import "github.com/raftsentinel/raftsentinel/raftfsm"

// Setup is the configuration of an instance that is checked for drift. File is true if the instance
// was started with a configuration file.
type Setup struct {
	File     bool
	Modules  []string
	Settings map[string]string
	// Users maps each user name to its rules from ACL LIST, which include password hashes. If the
	// users could not be read, Users is nil and UsersUnknown is the reason.
	Users        map[string]raftfsm.Secret
	UsersUnknown string
}
