package cli

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/certs"
)

func secretsCommand() *cobra.Command {
	c := local("secrets DIR", `Create the secret files that a new cluster needs
It creates cluster-secret, admin-password, and a self-signed certificate in tls.crt and tls.key.
Files that exist are kept, so it can run before every start. Only tls.crt is readable by others.`, createSecrets)
	c.Flags().String("hosts", "localhost,127.0.0.1,::1", "comma-separated `NAMES` and IP addresses for the certificate")
	c.Flags().Uint32("owner", 0, "numeric `ID` of the user who gets the new files (default: the caller)")
	return c
}

func createSecrets(c *call) error {
	dir, hosts := c.args[0], input.List(c.text("hosts"))
	if len(hosts) == 0 {
		return config.Fault("hosts", c.text("hosts"), "no host", "the names at which clients reach the nodes")
	}
	cert, key, err := certs.SelfSigned(hosts, time.Now())
	if err != nil {
		return config.Fault("hosts", c.text("hosts"), err.Error(), "DNS names in ASCII, and IP addresses")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files := []secretFile{
		{"cluster-secret", []byte(rand.Text() + rand.Text() + "\n"), 0o600},
		{"admin-password", []byte(rand.Text() + "\n"), 0o600},
	}
	switch hasCert, hasKey := exists(filepath.Join(dir, "tls.crt")), exists(filepath.Join(dir, "tls.key")); {
	case hasCert != hasKey:
		return fmt.Errorf("%s has only one of tls.crt and tls.key; add the other, or delete it to get a new pair", dir)
	case !hasCert:
		files = append(files, secretFile{"tls.key", key, 0o600}, secretFile{"tls.crt", cert, 0o644})
	}
	owner, created := -1, []string{}
	if c.Flags().Changed("owner") {
		owner = int(c.number("owner"))
	}
	for _, f := range files {
		if err := f.create(dir, owner); err == nil {
			created = append(created, f.name)
		} else if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return c.printResult(object{"directory": dir, "created": created}, "%s: created %s", dir,
		cmp.Or(strings.Join(created, ", "), "nothing; all files exist"))
}

type secretFile struct {
	name string
	text []byte
	mode fs.FileMode
}

// create returns fs.ErrExist if the file exists. The file appears only when it is complete and has its owner, because
// a later run would keep a broken one. An owner of -1 means the caller.
func (f secretFile) create(dir string, owner int) error {
	path := filepath.Join(dir, f.name)
	if exists(path) {
		return fs.ErrExist
	}
	temp, err := os.CreateTemp(dir, f.name+".*")
	if err != nil {
		return err
	}
	_, err = temp.Write(f.text)
	// The mode comes first, because changing that of another user's file needs CAP_FOWNER.
	err = errors.Join(err, temp.Chmod(f.mode))
	if owner != -1 { // Windows refuses every Chown
		err = errors.Join(err, temp.Chown(owner, -1))
	}
	if err = errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return errors.Join(err, os.Remove(temp.Name()))
	}
	return errors.Join(os.Rename(temp.Name(), path), certs.SyncDir(dir))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
