package setup

import (
	"errors"
	"fmt"

	"github.com/raftsentinel/raftsentinel/internal/conf"
)

// ErrConfig: the configuration is valid and cannot be carried out; the exit code is 2.
var ErrConfig = errors.New("configuration")

// ConfigError is an error of the configuration that is found only when it is carried out, with the line of the directive.
func ConfigError(c *conf.Config, directive string, err error) error {
	return fmt.Errorf("%w: %w", ErrConfig, DirectiveError(c, directive, err))
}

// DirectiveError is an error with the line of the directive that it comes from.
func DirectiveError(c *conf.Config, directive string, err error) error {
	if p := c.Place(directive); p.File != "" {
		return fmt.Errorf("%s: %s: %w", p, directive, err)
	}
	return fmt.Errorf("%s: %w", directive, err)
}
