package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// readSecret reads a password or token from a file, or from standard input if file is -. Errors wrap config.ErrUsage.
func readSecret(c *cobra.Command, file string, read func(io.Reader) (string, error)) (text string, err error) {
	if file != "-" {
		text, err = input.FromFile(commandContext(c), file, read)
	} else if text, err = read(c.InOrStdin()); err != nil {
		err = fmt.Errorf("standard input: %w", err)
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return text, nil
}

// commandContext returns the context of c. A command has none while the shell asks for completions.
func commandContext(c *cobra.Command) context.Context {
	if ctx := c.Context(); ctx != nil {
		return ctx
	}
	return context.Background()
}

// tokenIn returns the API token in a file.
func tokenIn(c *cobra.Command, file string) (auth.Password, error) {
	token, err := readSecret(c, file, input.Token)
	return auth.Password(token), err
}

// newPassword returns the password to store for a user: from --password-file, or else from the terminal.
func newPassword(c *call) (auth.Password, error) {
	file := c.text("password-file")
	if file == "" {
		return promptTwice(c.Context(), ownTerminal, c.args[0])
	}
	password, err := passwordIn(c.Command, file)
	return auth.Password(password), err
}

const keepSpacesUsage = "treat spaces around the password in a file as part of it"

// passwordIn reads a password file. Spaces around the password are nearly always an accident, so they are
// removed unless --keep-spaces is given.
func passwordIn(c *cobra.Command, file string) (string, error) {
	line, err := readSecret(c, file, input.Password)
	trimmed := input.Trim(line)
	switch {
	case err != nil || trimmed == line || flagOf(c, "keep-spaces") == "true":
		return line, err
	case trimmed == "":
		return "", fmt.Errorf("%w: %s: line 1 has only spaces; put the password there", config.ErrUsage, file)
	}
	c.PrintErrf("warning: %s: the spaces around the password are not part of it; --keep-spaces keeps them\n", file)
	return trimmed, nil
}
