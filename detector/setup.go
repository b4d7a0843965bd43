package detector

import "github.com/raftsentinel/raftsentinel/raftfsm"

// Setup is what an instance is compared by. File says that it was started with a configuration file.
type Setup struct {
	File     bool
	Modules  []string
	Settings map[string]string
	// Users are the rules of ACL LIST by name, which have the hashes of passwords; nil where UsersUnknown says why.
	Users        map[string]raftfsm.Secret
	UsersUnknown string
}
