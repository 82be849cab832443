package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/config"
)

func userCommand() *cobra.Command {
	var roles []string
	add := onCluster("add NAME", "Create a user, with no permissions until it gets a role or a grant",
		func(c *call) error { return addUser(c, roles) })
	add.Flags().Bool("no-password", false,
		"set no password; the user authenticates with a TLS certificate for NAME, or an API token")
	add.Flags().StringSliceVar(&roles, "role", nil, "the user's `ROLES`, such as client, monitor or admin")
	passwd := passwdCommand()
	add.Flags().Bool("inherit", false, "take over the subscriptions, routes, schedules and two-phase transactions "+
		"of a deleted user with this name")
	for _, x := range []*cobra.Command{add, passwd} {
		x.Args = oneName
		x.Flags().String("password-file", "",
			"`FILE` whose first line is the password; - is standard input (default: prompt)")
		x.Flags().Bool("keep-spaces", false, keepSpacesUsage)
		x.Flags().Bool("openmq-digest", false, "allow Open MQ's digest login, which stores an unsalted hash of the "+
			"password; a new password keeps this choice unless you give --openmq-digest=false")
	}
	return noun("user", `Manage users
Passwords are read from the terminal, or from the first line of a file or standard input. They
are never taken from the command line, where other users could see them. The cluster stores only
salted hashes, unless you give --openmq-digest.`, add, passwd, testLoginCommand(),
		lister("users", "List the users", "name password roles grants | source limits openmq_digest changed old_password"),
		inspector("USER", "user", "users", "name",
			"name source password openmq_digest roles grants limits changed old_password"),
		destructive(onCluster("roles USER ROLE...", "Replace a user's roles; - removes all", func(c *call) error {
			return c.editAccess(func(a *adminapi.Access) error {
				a.Roles = slices.DeleteFunc(c.args[1:], func(role string) bool { return role == "-" })
				return nil
			})
		})),
		destructive(onCluster("rm USER", `Delete a user with its grants and tokens, and close its connections
Its durable subscriptions, prepared transactions, routes, schedules and client certificates stay. The command
says so. On a terminal it asks first if the user owns something in the cluster, or is the last
administrator. While the name owns something, a new user can get it only with "user add --inherit".`, removeUser)))
}

func removeUser(c *call) error {
	r, err := diagnose.Service{}.UserRemoval(c.Context(), c.api, c.args[0])
	switch status := adminapi.StatusOf(err); {
	case err == nil || status == http.StatusNotFound: // the deletion reports that there is no such user
	case status == http.StatusForbidden: // deleting needs no permission to view
		r.Warnings = []string{fmt.Sprintf("You may not view what user %s owns, which stays.", c.args[0])}
	default:
		return err
	}
	for _, warning := range r.Warnings {
		c.PrintErrln("warning:", quoteIfUnsafe(warning))
	}
	if r.OwnsAnything() || r.LastAdministrator || adminapi.StatusOf(err) == http.StatusForbidden {
		if err := c.confirm("Delete user %s?", c.args[0]); err != nil {
			return err
		}
	}
	return c.remove("user", "users", "name")
}

// oneName accepts exactly one argument. Its error explains that a password is not one.
func oneName(c *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: %s takes one NAME, and no password: it prompts for that",
			config.ErrUsage, c.CommandPath())
	}
	return nil
}

func addUser(c *call, roles []string) error {
	body, err := passwordBody(c)
	for _, role := range roles { // check the roles before creating the user
		err = cmp.Or(err, c.get(adminapi.Path("roles", role), nil))
	}
	path := adminapi.Path("users", c.args[0])
	if c.is("inherit") {
		path += "?inherit=true"
	}
	if err == nil {
		err = c.api.OnlyNew().Call(c.Context(), http.MethodPut, path, body, nil)
	}
	if err != nil {
		return err
	}
	result := object{"name": c.args[0], "roles": roles}
	if len(roles) == 0 {
		return c.printResult(result,
			`user %s was created; give it permissions with "oncemq grant set" or "oncemq user roles"`,
			c.args[0])
	}
	if err := c.do(http.MethodPut, adminapi.Path("users", c.args[0], "access"), adminapi.Access{Roles: roles}, nil); err != nil {
		return fmt.Errorf("user %s was created, but setting its roles failed: %w", c.args[0], err)
	}
	return c.printResult(result, "user %s was created with roles: %s", c.args[0], strings.Join(roles, ", "))
}

func passwordBody(c *call) (object, error) {
	if !c.is("no-password") {
		p, err := newPassword(c)
		body := object{"password": string(p)}
		if c.Flags().Changed("openmq-digest") {
			body["openmq_digest"] = c.is("openmq-digest")
		}
		return body, err
	}
	if c.is("openmq-digest") {
		return nil, fmt.Errorf("%w: --openmq-digest needs a password", config.ErrUsage)
	}
	if c.text("password-file") != "" {
		return nil, fmt.Errorf("%w: --no-password and --password-file are mutually exclusive", config.ErrUsage)
	}
	return object{"password": nil}, nil
}
