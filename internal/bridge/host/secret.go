package host

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/input"
)

var errNoPassword = errors.New("the bridge has a user but no password: name one with oncemq bridge set --secret")

// Password returns the password of b's user: the stored one, or the first line of b's secret in dir, which is the
// node's setting bridge-secrets. It is empty for a bridge without a user. No error quotes the file's contents.
func Password(ctx context.Context, b *command.Bridge, dir string) (command.Secret, error) {
	if b.SecretName == "" {
		if b.User != "" && b.Password == "" {
			return "", errNoPassword
		}
		return b.Password, nil
	}
	if dir == "" {
		return "", fmt.Errorf("secret %s: the node lacks the setting bridge-secrets", b.SecretName)
	}
	// The admin API has checked that the name has no directory.
	file := filepath.Join(dir, b.SecretName)
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() { // a pipe would block
		return "", fmt.Errorf("secret %s: %s is not a regular file", b.SecretName, file)
	}
	line, err := input.FromFile(ctx, file, input.Password)
	if err != nil {
		return "", fmt.Errorf("secret %s: %w", b.SecretName, err)
	}
	return command.Secret(input.Trim(line)), nil
}
