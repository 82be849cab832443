package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/oncemq/oncemq/internal/localcluster"
)

// mysqld has the program of each kind of MySQL server.
var mysqld = map[string]string{
	"mysql8": "../../../.cache/mysql/8.4/bin/mysqld",
	"mysql9": "../../../.cache/mysql/9/bin/mysqld",
}

// mysqlServer is MySQL or MariaDB. Clients can reach it only through a socket in its own directory.
type mysqlServer struct {
	dsn     string // up to the name of a database
	dir     string
	process localcluster.Process
}

// newMySQLServer prepares a server. It has the default durability, without which the libraries refuse it.
func newMySQLServer(program string, flags ...string) *mysqlServer {
	dir := must(os.MkdirTemp("", "oncemq-mysql-"))
	args := []string{
		must(filepath.Abs(program)), "--no-defaults", "--datadir=" + dir + "/data", "--socket=" + dir + "/socket",
		"--skip-networking", "--user=" + must(user.Current()).Username,
		"--tmpdir=" + dir, // a starting server deletes the temporary tables of all that share its folder
	}
	process := localcluster.Process{Log: dir + "/log", Args: append(args, flags...)}
	return &mysqlServer{dsn: "root@unix(" + dir + "/socket)/", dir: dir, process: process}
}

// Start starts the server, and waits until it is ready.
func (s *mysqlServer) Start(ctx context.Context) error {
	check(s.process.Start())
	db := must(sql.Open("mysql", s.dsn))
	until("the server is ready; see "+s.process.Log, func() bool {
		select {
		case <-s.process.Ended():
			panic(fmt.Sprint("the server has exited: ", s.process.Wait()))
		default:
			return db.PingContext(ctx) == nil
		}
	})
	return db.Close()
}

func (s *mysqlServer) Kill() error { return s.process.Stop(syscall.SIGKILL) }

func (s *mysqlServer) Close() error { return errors.Join(s.Kill(), os.RemoveAll(s.dir)) }

// startMySQL starts a server of that kind. Root and the current user have all rights, without a password.
func startMySQL(kind string, flags ...string) *mysqlServer {
	s := newMySQLServer(mysqld[kind], append([]string{
		"--loose-mysqlx=off", "--skip-log-bin", "--innodb-flush-method=nosync", "--innodb-doublewrite=off",
		"--innodb-redo-log-capacity=32M", "--innodb-log-writer-threads=off",
	}, flags...)...)
	name := "'" + must(user.Current()).Username + "'@localhost"
	users := fmt.Appendf(nil, "CREATE USER IF NOT EXISTS %s;\nGRANT ALL ON *.* TO %[1]s;\n", name)
	check(os.WriteFile(s.dir+"/users.sql", users, 0o600))
	first := s.process
	first.Args = slices.Concat(first.Args, []string{"--initialize-insecure", "--init-file=" + s.dir + "/users.sql"})
	check(first.Start())
	check(first.Wait())
	check(s.Start(context.Background()))
	return s
}

// sharedMySQL has the DSNs of the servers for all tests that do not kill or reconfigure them.
var sharedMySQL = map[string]func() string{"mysql8": shareMySQL("mysql8"), "mysql9": shareMySQL("mysql9")}

func shareMySQL(kind string) func() string {
	return sync.OnceValue(func() string {
		s := startMySQL(kind)
		atEnd(s.Close)
		return s.dsn
	})
}

// isMySQL tells MySQL from MariaDB, which has the same driver.
func (db database) isMySQL() bool {
	return db.source.Driver == "mysql" && db.count("DUAL WHERE version() LIKE '%MariaDB%'") == 0
}
