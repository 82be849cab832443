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

// ErrNoPostgres says that no server of PostgreSQL is installed.
var ErrNoPostgres = errors.New("oncemq: PostgreSQL's initdb is neither on the PATH nor under /usr/lib/postgresql: install it (apt-get install postgresql)")

// Postgres is a server of PostgreSQL with new data in a temporary directory, on loopback. For one goroutine at a time.
type Postgres struct {
	// URL has the password of its superuser, a random one.
	URL string

	dir    string
	server Process
}

// nobody runs the server in the place of root, whom it refuses.
const nobody = 65534

// StartPostgres makes one and returns when it serves; settings are name=value. The caller closes it.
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
	p := &Postgres{URL: fmt.Sprintf("postgres://oncemq:%s@%s/postgres?sslmode=disable", password, addrs[0])}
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
		Args: []string{initdb, "--username=oncemq", "--auth=scram-sha-256", "--pwfile=" + secret, "--encoding=UTF8", "--no-locale", "--no-sync"},
		Env:  []string{"PGDATA=" + filepath.Join(p.dir, "data")}, Log: filepath.Join(p.dir, "log"),
	}
	err := os.WriteFile(secret, []byte(password), 0o600)
	if os.Getuid() == 0 {
		p.server.User = &syscall.Credential{Uid: nobody, Gid: nobody}
		err = errors.Join(err, os.Chown(secret, nobody, nobody), os.Chown(p.dir, nobody, nobody))
	}
	if err == nil {
		err = p.server.Start()
	}
	if err != nil {
		return err
	}
	return p.server.Wait()
}

// Start starts it after Kill, and returns when it serves. It is refused while children of its former life are left, and tried again until ctx ends.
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
			if bytes.HasPrefix(status, fmt.Appendln(nil, p.server.cmd.Process.Pid)) && bytes.Contains(status, []byte("\nready")) {
				return nil
			}
		}
	}
}

// Kill is kill -9 of the postmaster, whose children end when they notice. The next start recovers from its log.
func (p *Postgres) Kill() error { return p.server.Stop(syscall.SIGKILL) }

// Close ends it at once, and removes its data.
func (p *Postgres) Close() error {
	return errors.Join(p.server.Stop(syscall.SIGQUIT), os.RemoveAll(p.dir))
}
