package main

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/command"
	"github.com/oncemq/oncemq/internal/config"
)

const aboutGrants = `A grant is PATTERN=RIGHT,RIGHT. The rights are send, consume, browse, create, delete, manage and view;
none implies another, and what isn't granted is denied. In a pattern * is one word, # any number.
$cluster (nodes, users, backups) and $events.# have to be named. Connections that lose a right are closed.`

// editAccess changes what a user has, and shows what came of it.
func (c *call) editAccess(edit func(*admin.Access) error) error {
	a := admin.Access{Grants: map[string][]string{}}
	path := admin.Path("users", c.args[0], "access")
	var err error
	if !c.is("dry-run") {
		err = c.api.Edit(c.Context(), path, &a, func() (any, error) { return &a, edit(&a) })
	} else if err = c.get(path, &a); err == nil {
		err = edit(&a)
	}
	if err != nil {
		return err
	}
	return c.details(a, "roles grants limits")
}

// addGrants reads PATTERN=RIGHT,RIGHT into a.
func addGrants(a *admin.Access, args []string) error {
	for _, arg := range args {
		at := strings.LastIndex(arg, "=")
		if at < 0 {
			return fmt.Errorf("%w: %q isn't a grant, such as 'orders.#=send,create'", config.ErrUsage, arg)
		}
		a.Grants[arg[:at]] = strings.Split(arg[at+1:], ",")
	}
	if _, err := a.Parse(); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return nil
}

func grantCommand() *cobra.Command {
	return noun("grant", "Say what a user may do with which addresses\n"+aboutGrants,
		remote("ls USER", "List a user's grants, those of its roles too", func(c *call) error { return listGrants(c, "", "") }),
		remote("set USER GRANT...", "Say a user's rights to patterns anew; its other grants stay\n"+aboutGrants, func(c *call) error {
			return c.editAccess(func(a *admin.Access) error { return addGrants(a, c.args[1:]) })
		}),
		destroys(remote("rm USER PATTERN", "Take a grant back", func(c *call) error {
			return c.editAccess(func(a *admin.Access) error {
				if a.Grants[c.args[1]] == nil {
					return fmt.Errorf("user %s has no grant of its own for %q; see oncemq grant ls", c.args[0], c.args[1])
				}
				delete(a.Grants, c.args[1])
				return nil
			})
		})),
		remote("test USER ADDRESS [RIGHT]", "Show the grants that cover an address; exit status 2 if there is none", func(c *call) error {
			return listGrants(c, c.args[1], append(c.args, "")[2])
		}))
}

func listGrants(c *call, address, right string) error {
	if right != "" && !slices.Contains(command.AllRights.Names(), right) {
		return fmt.Errorf("%w: there is no right %q; there are %s", config.ErrUsage, right, command.AllRights)
	}
	rows, _, err := admin.List[object](c.Context(), c.api, admin.Path("users", c.args[0], "rights"), "grants", url.Values{"address": {address}, "where": {"rights~" + right}})
	switch {
	case err != nil:
		return err
	case len(rows) == 0 && address != "":
		return cmp.Or(c.say(object{"grants": rows}, "denied: no grant of %s says so", c.args[0]), errCheck)
	}
	return c.table("grants", rows, "pattern rights of")
}

func roleCommand() *cobra.Command {
	return noun("role", "Keep grants under a name that users share\nadmin, client and monitor are built in. oncemq user roles gives them.",
		lister("roles", "List the roles", "name builtin grants"),
		remote("set ROLE GRANT...", "Make a role, or say all its grants anew\n"+aboutGrants, func(c *call) error {
			a := admin.Access{Grants: map[string][]string{}}
			err := addGrants(&a, c.args[1:])
			if err == nil {
				err = c.do(http.MethodPut, admin.Path("roles", c.args[0]), a, nil)
			}
			if err != nil {
				return err
			}
			return c.details(a, "grants")
		}),
		remover("ROLE", "role", "roles", "name", "Delete a role that nobody has"))
}

// remover is the verb rm for one of a list, whose field names it.
func remover(arg, kind, list, field, about string) *cobra.Command {
	return destroys(remote("rm "+arg, about, func(c *call) error {
		what := kind + " " + c.args[0]
		if c.is("dry-run") {
			if _, err := one[object](c, what, list, field+"="+c.args[0]); err != nil {
				return err
			}
		}
		return c.destroy(http.MethodDelete, admin.Path(list, c.args[0]), what, "deleted")
	}))
}

func limitCommand() *cobra.Command {
	return noun("limit", "Bound what a user takes\nconnections counts those to all nodes, links those of one connection; message-bytes is its largest message.\nWhat is open above a new limit stays.",
		lister("users", "List the users' limits", "name limits"),
		remote("set USER LIMIT=N...", "Set connections, links or message-bytes; 0 is no limit", func(c *call) error {
			return c.editAccess(func(a *admin.Access) error {
				for _, arg := range c.args[1:] {
					name, text, _ := strings.Cut(arg, "=")
					limit := map[string]*uint32{"connections": &a.Limits.Connections, "links": &a.Limits.Links, "message-bytes": &a.Limits.MessageBytes}[name]
					n, err := config.ParseBytes(text)
					if limit == nil || err != nil || n > math.MaxUint32 {
						return fmt.Errorf("%w: %q isn't a limit, such as connections=10, links=100 or message-bytes=1MiB", config.ErrUsage, arg)
					}
					*limit = uint32(n)
				}
				return nil
			})
		}),
		destroys(remote("rm USER", "Lift all its limits", func(c *call) error {
			return c.editAccess(func(a *admin.Access) error { a.Limits = admin.Limits{}; return nil })
		})))
}

func tokenCommand() *cobra.Command {
	path := func(c *call) string { return admin.Path("users", c.args[0], "tokens", c.args[1]) }
	add := remote("add USER NAME", "Print a new token, once; one of that name ends", func(c *call) error {
		var t admin.Token
		if err := c.do(http.MethodPost, path(c), object{"lifetime": c.text("expires")}, &t); err != nil {
			return err
		}
		return c.say(t, "%s", t.Token)
	})
	add.Flags().Duration("expires", 0, "the `TIME` for which it is good (default: until it is revoked)")
	return noun("token", "Make and revoke tokens for the admin API\nA token has the rights of its user. The cluster keeps a hash of it.", add,
		remote("ls USER", "List a user's tokens", func(c *call) error {
			u, err := one[admin.User](c, "user "+c.args[0], "users", "name="+c.args[0])
			if err != nil {
				return err
			}
			return c.table("tokens", u.Tokens, "name expires")
		}),
		destroys(remote("rm USER NAME", "Revoke one", func(c *call) error {
			return c.destroy(http.MethodDelete, path(c), "token "+c.args[1]+" of "+c.args[0], "revoked")
		})))
}
