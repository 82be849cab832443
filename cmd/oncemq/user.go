package main

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/auth"
	"github.com/oncemq/oncemq/internal/config"
)

func userCommand() *cobra.Command {
	var roles []string
	add := remote("add NAME", "Create a user, with no permissions until it gets a role or a grant",
		func(c *call) error { return addUser(c, roles) })
	add.Flags().Bool("no-password", false,
		"set no password; the user authenticates with a TLS certificate for NAME, or an API token")
	add.Flags().StringSliceVar(&roles, "role", nil, "the user's `ROLES`, such as client, monitor or admin")
	passwd := remote("passwd USER", "Change a user's password", func(c *call) error {
		body, err := passwordBody(c)
		if err == nil {
			err = c.do(http.MethodPut, admin.Path("users", c.args[0], "password"), body, nil)
		}
		if err != nil {
			return err
		}
		return c.say(object{"name": c.args[0]}, "user %s has a new password; existing connections stay open", c.args[0])
	})
	for _, x := range []*cobra.Command{add, passwd} {
		x.Args = oneName
		x.Flags().String("password-file", "",
			"`FILE` whose first line is the password; - is standard input (default: prompt)")
		x.Flags().Bool("keep-spaces", false, "treat spaces around the password in --password-file as part of it")
	}
	return noun("user", `Manage users
Passwords are read from the terminal, or from the first line of a file or standard input. They
are never taken from the command line, where other users could see them. The cluster stores only
salted hashes.`, add, passwd,
		lister("users", "List the users", "name password roles grants | limits changed"),
		destroys(remote("roles USER ROLE...", "Replace a user's roles; - removes all", func(c *call) error {
			return c.editAccess(func(a *admin.Access) error {
				a.Roles = slices.DeleteFunc(c.args[1:], func(role string) bool { return role == "-" })
				return nil
			})
		})),
		remover("USER", "user", "users", "name", "Delete a user with its grants and tokens, and close its connections"))
}

// oneName wants one argument.
func oneName(c *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: %s takes one NAME, and no password: it prompts for that",
			config.ErrUsage, c.CommandPath())
	}
	return nil
}

func addUser(c *call, roles []string) error {
	body, err := passwordBody(c)
	for _, role := range roles { // before anything is made
		err = cmp.Or(err, c.get(admin.Path("roles", role), nil))
	}
	if err == nil {
		err = c.api.OnlyNew().Call(c.Context(), http.MethodPut, admin.Path("users", c.args[0]), body, nil)
	}
	if err != nil {
		return err
	}
	made := object{"name": c.args[0], "roles": roles}
	if len(roles) == 0 {
		return c.say(made, `user %s was created; give it permissions with "oncemq grant set" or "oncemq user roles"`,
			c.args[0])
	}
	if err := c.do(http.MethodPut, admin.Path("users", c.args[0], "access"), admin.Access{Roles: roles}, nil); err != nil {
		return fmt.Errorf("user %s was created, but setting its roles failed: %w", c.args[0], err)
	}
	return c.say(made, "user %s was created with roles: %s", c.args[0], strings.Join(roles, ", "))
}

func passwordBody(c *call) (object, error) {
	if !c.is("no-password") {
		p, err := newPassword(c)
		return object{"password": string(p)}, err
	}
	if c.text("password-file") != "" {
		return nil, fmt.Errorf("%w: --no-password and --password-file are mutually exclusive", config.ErrUsage)
	}
	return object{"password": nil}, nil
}

// secretIn is the first line of a file.
func secretIn(file string) (auth.Password, error) {
	r, err := os.Open(file)
	if err != nil {
		return "", fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	defer r.Close()
	return firstLine(r, file)
}

// firstLine is the text up to the first line break.
func firstLine(r io.Reader, from string) (auth.Password, error) {
	text, err := io.ReadAll(io.LimitReader(r, 4<<10))
	if err != nil {
		return "", fmt.Errorf("reading a password from %s: %w", from, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" {
		return "", fmt.Errorf("%w: the first line of %s is empty: it must contain the secret", config.ErrUsage, from)
	}
	return auth.Password(line), nil
}

// logsIn gives a command that speaks AMQP the flags of loginOf.
func logsIn(c *cobra.Command) *cobra.Command {
	c.PersistentFlags().String("user", "", "`NAME` of the user")
	c.PersistentFlags().String("password-file", "", "`FILE` whose first line is the password")
	c.PersistentFlags().String("ca", "", "PEM `FILE` with the CAs that sign the nodes' certificates, for amqps")
	return c
}

func loginOf(c *cobra.Command) (_ *oncemq.Config, err error) {
	var p auth.Password
	if file := flagOf(c, "password-file"); file != "" {
		p, err = secretIn(file)
	}
	return &oncemq.Config{
		CAFile: flagOf(c, "ca"), Credentials: oncemq.Credentials{User: flagOf(c, "user"), Password: string(p)},
		Logger: slog.New(slog.DiscardHandler), // the commands report their own errors
	}, err
}
