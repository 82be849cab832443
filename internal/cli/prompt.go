package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// ownTerminal is the controlling terminal, which may differ from standard input.
const ownTerminal = "/dev/tty"

// errMistyped reports that the repeated password differs from the first.
var errMistyped = errors.New("oncemq: the two passwords differ; nothing was changed")

// promptTwice asks for a new password twice on the terminal tty, without echo.
func promptTwice(ctx context.Context, tty, name string) (auth.Password, error) {
	t, err := os.OpenFile(tty, os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		return "", fmt.Errorf(
			"%w: there is no terminal to ask for a password: use --password-file FILE, or - for standard input",
			config.ErrUsage)
	}
	defer func() { _ = t.Close() }() // only prompts were written
	lines, err := terminal.ReadPasswords(ctx, t, "Password for "+name+": ", "Repeat the password: ")
	if err != nil {
		return "", err
	}
	if lines[0] != lines[1] {
		return "", errMistyped
	}
	return auth.Password(lines[0]), nil
}

// errDeclined ends a command that the user did not confirm.
var errDeclined = errors.New("not confirmed; nothing was changed")

// withYes adds --yes to a command, which skips call.confirm and call.confirmLoss.
func withYes(c *cobra.Command) *cobra.Command {
	c.Flags().BoolP("yes", "y", false, "do not ask; without a terminal, needed if messages would be lost")
	return c
}

// willConfirm reports whether confirm would ask.
func (c *call) willConfirm() bool { return c.questionOutput() != nil }

// guardsLoss reports whether confirmLoss would ask or fail. Call it first if counting what would be lost takes
// requests, so that a script with --yes neither waits for those nor needs the permissions for them.
func (c *call) guardsLoss() bool { return !c.is("yes") && !c.is("dry-run") }

// questionOutput returns the terminal on which to ask, or nil if the command is not interactive or must not
// ask.
func (c *call) questionOutput() io.Writer {
	if !c.guardsLoss() || !terminal.Interactive(c.InOrStdin()) {
		return nil
	}
	for _, out := range []io.Writer{c.ErrOrStderr(), c.OutOrStdout()} {
		if terminal.Is(out) {
			return out
		}
	}
	return nil // a program that captures the output has only inherited the terminal
}

// confirm asks a question such as "Remove route audit?", and returns errDeclined unless the answer is yes.
// It returns nil without asking in a script, and with --yes or --dry-run.
func (c *call) confirm(format string, args ...any) error {
	out := c.questionOutput()
	if out == nil {
		return nil
	}
	yes, err := terminal.Confirm(terminal.Quiet(c.InOrStdin()), out, fmt.Sprintf(format, args...))
	if err == nil && !yes {
		return errDeclined
	}
	return err
}

// confirmLoss is confirm for a step that destroys messages if loses is true. It then fails in a script that lacks
// --yes. The question should give their number.
func (c *call) confirmLoss(loses bool, format string, args ...any) error {
	if loses && c.guardsLoss() && !c.willConfirm() {
		return fmt.Errorf("%s Nothing was changed, because there is no terminal to ask on: confirm with --yes",
			fmt.Sprintf(format, args...))
	}
	return c.confirm(format, args...)
}
