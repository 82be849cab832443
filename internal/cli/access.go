package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

const aboutGrants = `A grant is PATTERN=PERMISSION,PERMISSION. The permissions are send, consume, browse, create,
delete, manage and view. None implies another, and anything not granted is denied. In a pattern,
* matches one word and # any number of words. $cluster (nodes, users, backups) and $events.#
must be granted by name. A connection that loses a permission is closed.`

// editAccess changes the roles, grants or limits of the user in the first argument, and prints the result.
func (c *call) editAccess(edit func(*adminapi.Access) error) error {
	a := adminapi.Access{Grants: map[string][]string{}}
	api, err := adminapi.GetUserAccess(c.args[0]).IfUnchanged(c.Context(), c.api, &a)
	if err == nil {
		err = edit(&a)
	}
	if err == nil && !c.is("dry-run") {
		err = adminapi.PutUserAccess(c.args[0], a).Run(c.Context(), api)
	}
	if err != nil {
		return err
	}
	f := adminapi.FieldsOf[adminapi.Access]()
	return c.details(a, columnsOf(&f.Roles, &f.Grants, &f.Limits))
}

// addGrants parses arguments of the form PATTERN=PERMISSION,PERMISSION into a. Those with the same pattern add up.
func addGrants(a *adminapi.Access, args []string) error {
	given := map[string][]string{}
	for _, arg := range args {
		at := strings.LastIndex(arg, "=")
		if at < 0 {
			return fmt.Errorf("%w: %q isn't a grant, such as 'orders.#=send,create'", config.ErrUsage, arg)
		}
		pattern := input.Trim(arg[:at])
		if err := adminapi.CheckNoPrefix(pattern); err != nil {
			return fmt.Errorf("%w: %w", config.ErrUsage, err)
		}
		given[pattern] = append(given[pattern], input.List(input.Clean(arg[at+1:]))...)
		a.Grants[pattern] = given[pattern]
	}
	if _, err := a.Parse(); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return nil
}

func grantCommand() *cobra.Command {
	return noun("grant", "Manage a user's permissions on addresses\n"+aboutGrants,
		onCluster("ls USER", "List a user's grants, including those from its roles",
			func(c *call) error { return listGrants(c, "", "") }),
		onCluster("set USER GRANT...", "Replace a user's permissions for the given patterns; other grants are kept\n"+
			aboutGrants, func(c *call) error {
			return c.editAccess(func(a *adminapi.Access) error { return addGrants(a, c.args[1:]) })
		}),
		destructive(onCluster("rm USER PATTERN", "Revoke a grant", func(c *call) error {
			return c.editAccess(func(a *adminapi.Access) error {
				if a.Grants[c.args[1]] == nil {
					return fmt.Errorf("user %s has no direct grant for %q; see oncemq grant ls", c.args[0], c.args[1])
				}
				delete(a.Grants, c.args[1])
				return nil
			})
		})),
		onCluster("test USER ADDRESS [PERMISSION]",
			"Show the grants that apply to an address; exit status 2 if there are none", func(c *call) error {
				return listGrants(c, c.args[1], append(c.args, "")[2])
			}))
}

func listGrants(c *call, address, right string) error {
	if right != "" && !slices.Contains(command.AllPerms.Names(), right) {
		return fmt.Errorf("%w: there is no permission %q; the permissions are %s",
			config.ErrUsage, right, command.AllPerms)
	}
	f, grants := adminapi.FieldsOf[adminapi.Granted](), adminapi.ListUserPermissions(c.args[0])
	rows, err := list(c, grants, adminapi.OnAddress(address), adminapi.Matches(&f.Permissions, right))
	switch {
	case err != nil:
		return err
	case len(rows) == 0 && address != "":
		return cmp.Or(c.printResult(object{grants.Key(): rows}, "denied: %s has no matching grant", c.args[0]), errCheck)
	}
	return c.table(grants.Key(), rows, columnsOf(&f.Pattern, &f.Permissions, &f.Of))
}

func roleCommand() *cobra.Command {
	f := adminapi.FieldsOf[adminapi.Role]()
	columns := columnsOf(&f.Name, &f.Builtin, &f.Grants)
	return noun("role", "Manage roles: named sets of grants\nThe roles admin, client and monitor are built in. "+
		"Assign roles with \"oncemq user roles\".",
		lister(adminapi.ListRoles(), "List the roles", columns),
		inspector("ROLE", "role", adminapi.ListRoles(), columns),
		withNew(onCluster("set ROLE GRANT...", "Create a role, or replace all its grants\n"+aboutGrants, func(c *call) error {
			a := adminapi.Access{Grants: map[string][]string{}}
			err := addGrants(&a, c.args[1:])
			if err == nil {
				err = put(c, "role", adminapi.PutRole(c.args[0], a))
			}
			if err != nil {
				return err
			}
			return c.details(a, columnsOf(&f.Grants))
		})),
		destructive(onCluster("rm ROLE", "Delete a role that no user has", removeRole)))
}

func removeRole(c *call) error {
	if c.is("dry-run") {
		users, err := list(c, adminapi.ListUsers())
		if err != nil {
			return err
		}
		for _, u := range users {
			if slices.Contains(u.Roles, c.args[0]) {
				return fmt.Errorf("user %s has role %s, which therefore cannot be deleted", u.Name, c.args[0])
			}
		}
	}
	f := adminapi.FieldsOf[adminapi.Role]()
	return removeItem(c, "role", adminapi.ListRoles(), &f.Name, adminapi.DeleteRole(c.args[0]))
}

// withNew adds --new to a command, for put.
func withNew(c *cobra.Command) *cobra.Command {
	c.Flags().Bool("new", false, "only create it; fail if it exists")
	return c
}

// put sends a request that creates or replaces an object. With --new it refuses to replace one.
func put[T any](c *call, kind string, r adminapi.Request[T]) error {
	if !c.is("new") {
		return tell(c, r)
	}
	err := r.Run(c.Context(), c.api.OnlyNew())
	if adminapi.StatusOf(err) == http.StatusPreconditionFailed {
		return fmt.Errorf("%s %s already exists, and was not changed; leave out --new to replace it", kind, c.args[0])
	}
	return err
}

func tokenCommand() *cobra.Command {
	add := onCluster("add USER NAME", "Create an API token and print it once; replaces a token of the same name",
		func(c *call) error {
			var want adminapi.LifetimeBody
			if c.Flags().Changed("expires") {
				want.Lifetime = c.text("expires")
			}
			t, err := ask(c, adminapi.CreateAPIToken(c.args[0], c.args[1], want))
			if err != nil {
				return err
			}
			return c.printResult(t, "%s", t.Token)
		})
	add.Flags().Duration("expires", 0, "`TIME` until the token expires (default: valid until revoked)")
	return noun("token", "Manage API tokens for the admin API\nA token has the permissions of its user. "+
		"The cluster stores only its hash.", add,
		onCluster("ls USER", "List a user's tokens", listTokens),
		destructive(onCluster("rm USER NAME", "Revoke an API token", revokeToken)))
}

// tokensOf returns the tokens of the user in the first argument.
func tokensOf(c *call) ([]adminapi.Token, error) {
	f := adminapi.FieldsOf[adminapi.User]()
	u, err := findOne(c, "user "+c.args[0], adminapi.ListUsers(), adminapi.Is(&f.Name, c.args[0]))
	return u.Tokens, err
}

func listTokens(c *call) error {
	tokens, err := tokensOf(c)
	if err != nil {
		return err
	}
	f := adminapi.FieldsOf[adminapi.Token]()
	return c.table("tokens", tokens, columnsOf(&f.Name, &f.Expires))
}

func revokeToken(c *call) error {
	what := "token " + c.args[1] + " of " + c.args[0]
	if c.is("dry-run") {
		tokens, err := tokensOf(c)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(tokens, func(t adminapi.Token) bool { return t.Name == c.args[1] }) {
			return fmt.Errorf("%w %s; see oncemq token ls", errNoItem, what)
		}
	}
	return change(c, adminapi.RevokeAPIToken(c.args[0], c.args[1]), what, "revoked")
}
