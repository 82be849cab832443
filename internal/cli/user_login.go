package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

func testLoginCommand() *cobra.Command {
	c := onCluster("test NAME", `Show each step of a login, and the roles that it gives
NAME is a local user or a directory account. For an access token, give any name. Without
--password-file the account is only looked up. It changes nothing, and fails if the login would.`, testLogin)
	c.Flags().String("password-file", "", "`FILE` whose first line is the password or access token; - is standard input")
	return c
}

func testLogin(c *call) (err error) {
	var body adminapi.LoginTestBody
	if file := c.text("password-file"); file != "" {
		if body.Password, err = passwordIn(c.Command, file); err != nil {
			return err
		}
	}
	t, err := ask(c, adminapi.TestLogin(c.args[0], body))
	if err != nil {
		return err
	}
	lines := []string{"source    " + t.Source}
	for _, s := range t.Steps {
		lines = append(lines, fmt.Sprintf("%-9s %s", s.Step, s.Detail))
	}
	if t.Result == "ok" {
		lines = append(lines, "user      "+t.User, "roles     "+cmp.Or(strings.Join(t.Roles, ", "), "none"))
	}
	if err := c.printResult(t, "%s", strings.Join(lines, "\n")); err != nil || t.Result == "ok" {
		return err
	}
	return fmt.Errorf("the login would fail: %s", strings.TrimPrefix(t.Reason, "oncemq: "))
}

// adminPassword returns the password of a target's admin-user.
func adminPassword(c *cobra.Command, t target) (auth.Password, error) {
	if t["admin-user-password-file"] == "" {
		return "", fmt.Errorf("%w: --admin-user needs --admin-user-password-file", config.ErrUsage)
	}
	password, err := passwordIn(c, t["admin-user-password-file"])
	return auth.Password(password), err
}

// useAdminLogin makes a connection over AMQP log in as the admin API's requests do, if those use a password or an
// access token.
func (b *broker) useAdminLogin(c *cobra.Command, t target) error {
	if t["admin-user"] != "" {
		password, err := adminPassword(c, t)
		b.login.Credentials = oncemq.Credentials{User: t["admin-user"], Password: string(password), Plain: true}
		return err
	}
	file := t["admin-token-file"]
	if file == "" || file == "-" { // standard input can be read only once
		return nil
	}
	if token, err := tokenIn(c, file); err == nil && token.IsToken() {
		b.login.Token = func(ctx context.Context) (string, error) { return input.FromFile(ctx, file, input.Token) }
	}
	return nil
}
