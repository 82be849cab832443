package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/cluster/backup"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

// encryptedSuffix ends the name that "backup create" chooses for an encrypted backup.
const encryptedSuffix = ".age"

// No error in this file quotes a key, because a private one may have been given by mistake.
var (
	errNotPublicKey  = errors.New(`want a public key that begins with age1, as "age-keygen -y" prints it`)
	errNotPrivateKey = errors.New("want a private key that begins with AGE-SECRET-KEY-, as age-keygen writes it")
)

// recipientsOf returns the keys of --recipient, or none if the flag is absent. An empty value is an error, so that an
// unset variable in a script does not turn encryption off.
func recipientsOf(c *cobra.Command, keys []string) ([]age.Recipient, error) {
	if !c.Flags().Changed("recipient") {
		return nil, nil
	}
	//nolint:staticcheck // Its successor refuses the X25519 keys that most people have; this takes both kinds.
	recipients, err := age.ParseRecipients(strings.NewReader(strings.Join(keys, "\n")))
	if err != nil {
		return nil, fmt.Errorf("%w: --recipient: %w", config.ErrUsage, errNotPublicKey)
	}
	return recipients, nil
}

// readIdentities reads a file of private keys, one on each line.
func readIdentities(r io.Reader) (all []age.Identity, err error) {
	text, err := input.Read(r, input.MaxSettings)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(string(text), "\n") {
		line = input.Clean(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		identities, err := age.ParseIdentities(strings.NewReader(line))
		if err != nil {
			return nil, input.AtLine(i+1, errNotPrivateKey)
		}
		all = append(all, identities...)
	}
	if len(all) == 0 {
		return nil, errNotPrivateKey
	}
	return all, nil
}

func addIdentityFlag(c *cobra.Command, f *backupFlags) {
	c.Flags().StringVar(&f.identity, "identity", "", "`FILE` with the private age key of an encrypted backup")
}

// fromBackup is fromFile for a backup, which it decrypts with the keys in identityFile if necessary.
func fromBackup(c *cobra.Command, file, identityFile string, fn func(io.Reader) error) (err error) {
	var identities []age.Identity
	if identityFile != "" {
		if identities, err = input.FromFile(c.Context(), identityFile, readIdentities); err != nil {
			return fmt.Errorf("%w: --identity: %w", config.ErrUsage, err)
		}
	}
	return fromFile(c, file, func(r io.Reader) error {
		stream, encrypted, err := backup.Decrypt(r, identities)
		if err != nil {
			return err
		}
		if identityFile != "" && !encrypted {
			c.PrintErrln("warning: the backup is not encrypted, so --identity has no effect")
		}
		return fn(stream)
	})
}
