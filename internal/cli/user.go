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
		x.Flags().Bool("openmq-digest", false, "allow Open MQ's digest login, which stores an unsalted hash of the "+
			"password; a new password keeps this choice unless you give --openmq-digest=false")
	}
	f := adminapi.FieldsOf[adminapi.User]()
	return noun("user", `Manage users
Passwords are read from the terminal, or from the first line of a file or standard input. They
are never taken from the command line, where other users could see them. The cluster stores only
salted hashes, unless you give --openmq-digest.`, add, passwd, testLoginCommand(),
		lister(adminapi.ListUsers(), "List the users",
			columnsOf(&f.Name, &f.Password, &f.Roles, &f.Grants).
				andWide(&f.Source, &f.Limits, &f.Digest, &f.Changed, &f.OldPassword)),
		inspector("USER", "user", adminapi.ListUsers(),
			columnsOf(&f.Name, &f.Source, &f.Password, &f.Digest, &f.Roles, &f.Grants, &f.Limits, &f.Changed,
				&f.OldPassword)),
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
	f := adminapi.FieldsOf[adminapi.User]()
	return removeItem(c, "user", adminapi.ListUsers(), &f.Name, adminapi.DeleteUser(c.args[0]))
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
		err = cmp.Or(err, tell(c, adminapi.GetRole(role)))
	}
	if err == nil {
		err = adminapi.PutUser(c.args[0], body).With(adminapi.Inherit.If(c.is("inherit"))).Run(c.Context(), c.api.OnlyNew())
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
	if err := tell(c, adminapi.PutUserAccess(c.args[0], adminapi.Access{Roles: roles})); err != nil {
		return fmt.Errorf("user %s was created, but setting its roles failed: %w", c.args[0], err)
	}
	return c.printResult(result, "user %s was created with roles: %s", c.args[0], strings.Join(roles, ", "))
}

func passwordBody(c *call) (body adminapi.PasswordBody, _ error) {
	if !c.is("no-password") {
		p, err := newPassword(c)
		body.Password = new(string(p))
		if c.Flags().Changed("openmq-digest") {
			body.Digest = new(c.is("openmq-digest"))
		}
		return body, err
	}
	if c.is("openmq-digest") {
		return body, fmt.Errorf("%w: --openmq-digest needs a password", config.ErrUsage)
	}
	if c.text("password-file") != "" {
		return body, fmt.Errorf("%w: --no-password and --password-file are mutually exclusive", config.ErrUsage)
	}
	return body, nil
}
