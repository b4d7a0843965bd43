package ctl

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftsentinel/raftsentinel/api/client"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/console"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/exit"
	"github.com/raftsentinel/raftsentinel/cmd/sentinelctl/render"
	"github.com/raftsentinel/raftsentinel/internal/acl"
	sentinelv1 "github.com/raftsentinel/raftsentinel/proto/sentinel/v1"
)

// userCmd returns "user", the parent of list, set and remove. They manage the users of sentineld,
// not of Redis.
func userCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "user",
		Short: "Manage the users that can authenticate to sentineld",
		Example: `  sentinelctl user list
  sentinelctl user set admin on '&*' +@all --generate`,
		Args: cobra.ArbitraryArgs,
		RunE: requireSubcommand,
	}
	cmd.AddCommand(userListCmd(a), userSetCmd(a), userRemoveCmd(a))
	return cmd
}

// userListCmd returns "user list", which prints the sentineld users and their ACL rules. The list
// can differ between nodes, because it includes the users in the responding node's configuration
// file.
func userListCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List users and their ACL rules",
		Long: `List the users that can authenticate to the node that handles the request, with their ACL rules.
SOURCE shows whether a user is stored in the cluster or defined in that node's configuration file.`,
		Example: "  sentinelctl user list",
		Args:    argsBetween(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := a.session.API.ListUsers(cmd.Context(), &sentinelv1.ListUsersRequest{})
			if err != nil {
				return err
			}
			return a.console.Print(all, func() *render.Table {
				t := render.NewTable("USER", "SOURCE", "RULES")
				for _, u := range all.GetUsers() {
					of := "cluster"
					if u.GetFromFile() {
						of = "config file"
					}
					t.Add(u.GetName(), of, u.GetRules())
				}
				return t
			})
		},
	}
}

// userSetCmd returns "user set", which creates a sentineld user or adds ACL rules to an existing
// user. --generate and --new-password-file replace all passwords of the user. A generated password
// is printed even after an error, if the change may have been applied.
func userSetCmd(a *app) *cobra.Command {
	var generate bool
	var file string
	cmd := &cobra.Command{
		Use:   "set NAME [RULE...]",
		Short: "Create or update a cluster-wide user",
		Long: `Create or update a user on every node. The rules use the Redis ACL syntax: on, off, +COMMAND,
+@CATEGORY, &CHANNEL, >PASSWORD and so on. The rules are applied on top of the user's existing
rules. A new user starts disabled and without any permissions.

A password on the command line is visible to other users of the host. To avoid this, use --generate
to create and print a strong password, or --new-password-file to read one from a file. Both flags
replace the user's existing passwords. --generate also prints the password after an error, if the
change may have been applied.

To change a user that is defined in a node's configuration file, edit that file.`,
		Example: `  # Create a user that can look up masters and subscribe to events
  sentinelctl user set app on '&*' +subscribe '+sentinel|get-master-addr-by-name' --generate

  # Disable the user
  sentinelctl user set app off`,
		Args:        argsBetween(1, -1),
		Annotations: changesState,
		PreRun:      a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			rules, password := args[1:], ""
			switch {
			case generate && file != "":
				return exit.Usagef("--generate and --new-password-file cannot be used together")
			case generate:
				password = rand.Text()
			case cmd.Flags().Changed("new-password-file"):
				var err error
				if password, err = a.console.ReadValue("@" + file); err != nil {
					return exit.Usagef("--new-password-file: %w", err)
				}
				if err := console.CheckNewPassword(password); err != nil {
					return err
				}
			}
			if slices.Contains(rules, ">") { // This is what remains of ">$PASSWORD" if the variable is empty.
				return console.CheckNewPassword("")
			}
			if password != "" {
				rules = append(rules, "resetpass", "#"+acl.Hash(password))
			}
			resp, err := a.session.API.SetUser(cmd.Context(), &sentinelv1.SetUserRequest{Name: args[0], Rules: rules})
			if generate && (mayBeApplied(err) || a.session.HasUnconfirmedChange()) {
				a.console.Noticef("generated password for %s, which is not shown again: %s", args[0], password)
				if err != nil {
					a.console.Noticef(
						"the password may have been set despite the following error; keep both the old and the new password",
					)
				}
			}
			if err != nil {
				return err
			}
			return a.console.PrintChange(resp,
				"user "+args[0]+": "+strings.Join(rulesWithoutHashes(resp.GetUser()), " "),
				"user "+args[0]+" already has these rules; nothing was changed")
		},
	}
	cmd.Flags().BoolVar(&generate, "generate", false, "generate a password and print it")
	cmd.Flags().StringVar(&file, "new-password-file", "", "read the user's new password from `FILE`")
	return cmd
}

// mayBeApplied reports whether a change to a user may have taken effect, given the request's error.
// It is false only for a usage error, or if the request was never sent.
//
// A refusal or an authentication error proves nothing: if one node commits the change and its
// response is lost, the client repeats the request at another node, and returns only that node's
// error.
func mayBeApplied(err error) bool {
	if none, ok := errors.AsType[*client.NoNodeError](err); ok {
		return none.Sent
	}
	return exit.Code(err, true, false) != exit.Usage
}

// rulesWithoutHashes returns the ACL rules of a user without the password hashes.
func rulesWithoutHashes(u *sentinelv1.User) []string {
	var out []string
	for word := range strings.FieldsSeq(u.GetRules()) {
		if !strings.HasPrefix(word, "#") {
			out = append(out, word)
		}
	}
	return out
}

// userRemoveCmd returns "user remove".
func userRemoveCmd(a *app) *cobra.Command {
	return &cobra.Command{
		Use:         "remove NAME",
		Short:       "Remove a cluster-wide user",
		Long:        "Remove a user from every node. The default user cannot be removed.",
		Example:     "  sentinelctl user remove app",
		Args:        argsBetween(1, 1),
		Annotations: changesState,
		PreRun:      a.preferOwnNode,
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeAndPrint(cmd.Context(), a.console, a.session.API.RemoveUser,
				&sentinelv1.RemoveUserRequest{Name: args[0]}, "user "+args[0]+" removed",
				"user "+args[0]+" does not exist; nothing was changed")
		},
	}
}
