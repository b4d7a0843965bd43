package console

import (
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/internal/text"
)

// ReadPasswordFile reads an existing password, and remembers any stray text for [Console.NoteStrayText].
func (c *Console) ReadPasswordFile(path string) (string, error) {
	password, err := c.ReadValue("@" + path)
	if hint := text.StrayTextHint("file "+path, password); hint != "" {
		c.strayTextHints.Store(path, hint)
	}
	return password, err
}

// NoteStrayText names the password files with stray text, as the likely cause of a rejected password.
func (c *Console) NoteStrayText() {
	for _, hint := range c.strayTextHints.Range {
		c.Noticef("%s", hint)
	}
}

// CheckNewPassword returns a usage error if a password that is about to be set is empty or has stray text.
func CheckNewPassword(password string) error {
	if password == "" {
		return exit.Usagef("the new password is empty; nothing was changed")
	}
	if stray := text.StrayText(password); stray != "" {
		return exit.Usagef("the new password has %s, so clients with the visible password could not authenticate. "+
			"Remove the extra text; nothing was changed", stray)
	}
	return nil
}
