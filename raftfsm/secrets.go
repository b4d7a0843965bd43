package raftfsm

import "strings"

// HiddenName replaces the name of a renamed command for a reader that may not get it. It contains a
// space, so no release accepts it as a name, and a client that writes it back cannot overwrite one.
const HiddenName = "(name hidden)"

// ProxyCommands are the Redis commands that a standalone proxy sends in synchronous mode.
var ProxyCommands = []string{"auth", "client", "exec", "info", "multi", "publish", "role", "spublish", "wait"}

// HiddenProxyCommands returns the [ProxyCommands] that names maps to [HiddenName].
func HiddenProxyCommands(names map[string]string) (hidden []string) {
	for _, command := range ProxyCommands {
		if names[command] == HiddenName {
			hidden = append(hidden, command)
		}
	}
	return hidden
}

// renameEventPrefix starts the detail of a +set event for rename-command.
const renameEventPrefix = "rename-command "

// StoresSecret reports whether a backup of the state contains a Redis password or the name of a
// renamed command.
func (s *State) StoresSecret() bool {
	for m := range s.Masters() {
		if o := m.Options; !o.AuthPass.IsZero() || !o.FormerAuthPass.IsZero() || len(o.RenameCommand) > 0 {
			return true
		}
	}
	return false
}

// withoutSecret hides the name of a renamed command. The stored event has the name, because all
// releases must compute the same state.
func (e Event) withoutSecret() Event {
	if e.Kind != EventSet || !strings.HasPrefix(e.Detail, renameEventPrefix) {
		return e
	}
	// Renaming a command to itself removes the renaming, and reveals nothing.
	if words := strings.Fields(e.Detail); len(words) == 3 && !strings.EqualFold(words[1], words[2]) {
		e.Detail = renameEventPrefix + words[1] + " " + HiddenName
	}
	return e
}
