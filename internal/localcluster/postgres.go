package localcluster

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// ErrNoPostgres is returned if no PostgreSQL server is installed.
var ErrNoPostgres = errors.New("oncemq: PostgreSQL's initdb is neither on the PATH nor under /usr/lib/postgresql: " +
	"install it (apt-get install postgresql)")

// Postgres is a PostgreSQL server on loopback, with its data in a temporary directory. It is not safe for
// concurrent use.
type Postgres struct {
	// URL connects as the superuser, with a random password.
	URL string

	dir    string
	server Process
}

// unprivilegedID is the user and group that run the server if this process is root, because PostgreSQL refuses
// to run as root.
const unprivilegedID = 65534

// StartPostgres creates a server and waits until it is ready. Each setting has the form name=value. The caller
// must close the server.
func StartPostgres(ctx context.Context, settings ...string) (*Postgres, error) {
	initdb, err := exec.LookPath("initdb")
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); err != nil && len(found) == 0 {
		return nil, ErrNoPostgres
	} else if err != nil {
		initdb = found[len(found)-1]
	}
	addrs, err := FreeAddrs(1)
	if err != nil {
		return nil, err
	}
	host, port, _ := net.SplitHostPort(addrs[0])
	password := rand.Text()
	p := &Postgres{URL: fmt.Sprintf("postgres://dba:%s@%s/postgres?sslmode=disable", password, addrs[0])}
	if p.dir, err = os.MkdirTemp("", "oncemq-postgres-"); err != nil {
		return nil, err
	}
	if err = p.init(initdb, password); err == nil {
		p.server.Args = []string{filepath.Join(filepath.Dir(initdb), "postgres"), "-h", host, "-p", port, "-k", ""}
		for _, s := range settings {
			p.server.Args = append(p.server.Args, "-c", s)
		}
		err = p.Start(ctx)
	}
	if err != nil {
		_ = p.Close()
		return nil, fmt.Errorf("starting PostgreSQL: %w", err)
	}
	return p, nil
}

func (p *Postgres) init(initdb, password string) error {
	secret := filepath.Join(p.dir, "password")
	p.server = Process{
		Args: []string{
			initdb, "--username=dba", "--auth=scram-sha-256", "--pwfile=" + secret, "--encoding=UTF8",
			"--no-locale", "--no-sync",
		},
		Env: []string{"PGDATA=" + filepath.Join(p.dir, "data")}, Log: filepath.Join(p.dir, "log"),
	}
	err := os.WriteFile(secret, []byte(password), 0o600)
	if os.Getuid() == 0 {
		p.server.User = unprivilegedID
		err = errors.Join(err, os.Chown(secret, unprivilegedID, unprivilegedID),
			os.Chown(p.dir, unprivilegedID, unprivilegedID))
	}
	if err == nil {
		err = p.server.Start()
	}
	if err != nil {
		return err
	}
	return p.server.Wait()
}

// Start restarts the server after Kill, and waits until it is ready. PostgreSQL refuses to start while children
// of the killed server remain, so Start retries until ctx ends.
func (p *Postgres) Start(ctx context.Context) error {
	var refused error
	for err := p.server.Start(); ; {
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), refused)
		case <-p.server.Ended():
			refused, err = p.server.Wait(), p.server.Start()
		case <-time.After(20 * time.Millisecond):
			status, _ := os.ReadFile(filepath.Join(p.dir, "data", "postmaster.pid")) // as pg_ctl does
			if bytes.HasPrefix(status, fmt.Appendln(nil, p.server.cmd.Process.Pid)) &&
				bytes.Contains(status, []byte("\nready")) {
				return nil
			}
		}
	}
}

// Kill sends SIGKILL to the postmaster, whose children exit when they notice. The next start recovers from the
// WAL.
func (p *Postgres) Kill() error { return p.server.Stop(syscall.SIGKILL) }

// Close stops the server immediately, and removes its data.
func (p *Postgres) Close() error {
	return errors.Join(p.server.Stop(syscall.SIGQUIT), os.RemoveAll(p.dir))
}
