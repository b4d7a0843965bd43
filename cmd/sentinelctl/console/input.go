package console

import (
	"context"
	"fmt"
	"strings"

	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/config/files"
	"github.com/raftsentinel/raftsentinel/internal/terminal"
	"github.com/raftsentinel/raftsentinel/internal/userfile"
)

// Confirm describes an action and blocks until the user responds. It returns nil if the user agrees
// or yes is set, and an error if the user declines. If it must ask but stdin is not a terminal, it
// returns a usage error. The formatted text must complete the sentence "this will ...".
func (c *Console) Confirm(yes bool, format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	if yes {
		return nil
	}
	if !c.IsTerminal(c.In) {
		return exit.Usagef("this will %s; stdin is not a terminal, so use --yes to confirm", what)
	}
	wanted, err := terminal.Confirm(c.In, c.Err, what)
	if err == nil && !wanted {
		err = exit.Failedf("not confirmed; nothing was changed")
	}
	return err
}

// ConfirmByName is like [Console.Confirm] for an action that destroys data. The user must type the
// name of the master.
func (c *Console) ConfirmByName(yes bool, name, what string) error {
	if yes || !c.IsTerminal(c.In) {
		return c.Confirm(yes, "%s", what)
	}
	_, _ = fmt.Fprintf(c.Err, "This will %s.\nType the name of the master to continue: ", what)
	if terminal.ReadLine(c.In) != name {
		return exit.Failedf("not confirmed; nothing was changed")
	}
	return nil
}

// ReadPassword prompts for a password without echo. It returns "" if stdin is not a terminal.
func (c *Console) ReadPassword(ctx context.Context, prompt string) string {
	return terminal.Password(ctx, c.In, c.Err, prompt)
}

// ReadValue resolves a value from the command line. "@FILE" stands for the contents of a file and
// "-" for stdin, both without trailing newlines. Any other value is returned unchanged.
func (c *Console) ReadValue(v string) (string, error) {
	if path, isFile := strings.CutPrefix(v, "@"); isFile {
		return files.ReadValue(path)
	}
	if v != "-" {
		return v, nil
	}
	content, err := userfile.ReadStream(c.In, "stdin")
	if err != nil {
		return "", err
	}
	return files.Value("stdin", content)
}
