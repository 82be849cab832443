package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

func passwdCommand() *cobra.Command {
	c := withYes(onCluster("passwd USER", `Change a user's password
A plain change ends all earlier passwords, and closes the connections and console sessions that have
logged in with them. To change one without an outage, give --retain-current, move the programs to
the new password, and then run this command with --discard-old. API tokens stay valid.`, changePassword))
	c.Flags().Bool("retain-current", false, "let the current password log in too, until --discard-old")
	c.Flags().Bool("discard-old", false, "set no password, but end the one that --retain-current has kept")
	return c
}

func changePassword(c *call) error {
	if c.is("discard-old") {
		return discardOldPassword(c)
	}
	body, err := passwordBody(c)
	if err != nil {
		return err
	}
	earlier := "connections with an earlier one are closed"
	if c.is("retain-current") {
		body.RetainCurrent = true
		earlier = "the old password works until --discard-old"
	}
	if err := tell(c, adminapi.ChangePassword(c.args[0], body)); err != nil {
		return err
	}
	return c.printPasswordChange("user %s has a new password; %s", c.args[0], earlier)
}

// printPasswordChange adds the user's API tokens to the result, because whoever knew a password may have made one.
func (c *call) printPasswordChange(format string, args ...any) error {
	user, text := c.args[0], fmt.Sprintf(format, args...)
	found, err := list(c, adminapi.ListUsers(), adminapi.Is(&adminapi.FieldsOf[adminapi.User]().Name, user))
	if err != nil { // the change is made, and needs no permission to view
		c.PrintErrln("warning: any API tokens of the user stay valid, and cannot be listed:", err)
	}
	tokens := []string{}
	for _, u := range found {
		for _, t := range u.Tokens {
			if t.Expires.IsZero() || t.Expires.After(time.Now()) {
				tokens = append(tokens, t.Name)
			}
		}
	}
	if len(tokens) > 0 {
		text += "\nits API tokens stay valid until oncemq token rm: " + strings.Join(tokens, ", ")
	}
	return c.printResult(object{"name": user, "tokens": tokens}, "%s", text)
}

func discardOldPassword(c *call) error {
	user := c.args[0]
	for _, flag := range []string{"retain-current", "password-file", "openmq-digest"} {
		if c.Flags().Changed(flag) {
			return fmt.Errorf("%w: --discard-old sets no password, so leave out --%s", config.ErrUsage, flag)
		}
	}
	if warning := oldPasswordWarning(c, user); warning != "" {
		c.PrintErrln("warning:", warning)
		if err := c.confirm("End the old password of %s?", user); err != nil {
			return err
		}
	}
	if err := tell(c, adminapi.DiscardOldPassword(user)); err != nil {
		return err
	}
	return c.printPasswordChange("only the newest password of user %s works now", user)
}

// oldPasswordWarning says which of a user's connections would close with the old password, or returns "".
func oldPasswordWarning(c *call, user string) string {
	all, err := list(c, adminapi.ListConnections(), adminapi.Is(&adminapi.FieldsOf[adminapi.Connection]().User, user))
	if err != nil {
		return fmt.Sprint("the connections are not checked: ", err)
	}
	var old []string
	for _, x := range all {
		if x.Login == "" {
			return fmt.Sprintf("the connections are not checked, because node %d does not answer", x.Node)
		}
		if x.OldPassword {
			old = append(old, quoteIfUnsafe(cmp.Or(x.Name, x.ID)+" at "+x.Address))
		}
	}
	if len(old) == 0 {
		return ""
	}
	return "these connections have logged in with an old password, and will be closed: " +
		firstOf(old, len(old))
}
