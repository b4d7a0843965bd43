package ctl

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftsentinel/raftsentinel/internal/text"
)

// wrapFlagValues applies [durationFlag], [decimalFlag] and [filterFlag] to the flags of cmd and its subcommands.
func wrapFlagValues(cmd *cobra.Command) {
	wrap := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			f.Value = durationFlag{f.Value}
			f.DefValue = f.Value.String()
		case "int":
			f.Value = decimalFlag{f.Value}
		case "string":
			if slices.Contains(filterFlags, f.Name) {
				f.Value = filterFlag{f.Value}
			}
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		wrapFlagValues(sub)
	}
}

// durationFlag is a duration that also accepts days.
type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(value string) error {
	d, err := text.ParseDuration(value)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}

// String returns zero without a unit, so that the help omits it as a default.
func (f durationFlag) String() string {
	if value := f.Value.String(); value != "0s" {
		return value
	}
	return "0"
}

// decimalFlag is an integer in which a leading zero does not mean octal.
type decimalFlag struct{ pflag.Value }

func (f decimalFlag) Set(value string) error {
	if n, err := strconv.Atoi(value); err == nil {
		value = strconv.Itoa(n)
	}
	return f.Value.Set(value)
}

// filterFlags are the flags that select what a command shows or changes.
var filterFlags = []string{"host", "master", "reason", "since", "without-zone", "zone"}

// filterFlag is a string without a default. It refuses a second value, which would silently replace the first.
type filterFlag struct{ pflag.Value }

func (f filterFlag) Set(value string) error {
	if first := f.String(); first != "" && first != value {
		return fmt.Errorf("the flag is already set to %q, and takes only one value", first)
	}
	return f.Value.Set(value)
}
