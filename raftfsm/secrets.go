package raftfsm

import "strings"

// HiddenName replaces the name of a renamed command for a reader that may not get it. It contains a
// space, so no release accepts it as a name, and a client that writes it back cannot overwrite one.
const HiddenName = "(name hidden)"

// renameEventPrefix starts the detail of a +set event for rename-command.
const renameEventPrefix = "rename-command "

// StoresSecret reports whether the state, and so a backup of it, contains a Redis password or the
// name of a renamed command.
func (s *State) StoresSecret() bool {
	for m := range s.Masters() {
		if o := m.Options; !o.AuthPass.IsZero() || !o.FormerAuthPass.IsZero() || len(o.RenameCommand) > 0 {
			return true
		}
	}
	for e := range s.events.since(Cursor{}) {
		if _, has := e.renamedCommand(); has {
			return true
		}
	}
	return false
}

// renamedCommand returns the command whose new name is in the event's detail, if there is one.
func (e Event) renamedCommand() (command string, has bool) {
	if e.Kind != EventSet || !strings.HasPrefix(e.Detail, renameEventPrefix) {
		return "", false
	}
	words := strings.Fields(e.Detail)
	if len(words) != 3 || strings.EqualFold(words[1], words[2]) { // The latter removes a renaming.
		return "", false
	}
	return words[1], true
}

// withoutSecret hides the name of a renamed command. The stored event has the name, because all
// releases must compute the same state.
func (e Event) withoutSecret() Event {
	if command, has := e.renamedCommand(); has {
		e.Detail = renameEventPrefix + command + " " + HiddenName
	}
	return e
}
