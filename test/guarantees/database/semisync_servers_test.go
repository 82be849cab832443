package database

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"strings"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// semiSynchronous is a primary of MariaDB or MySQL and its replica, with the settings of the manual.
type semiSynchronous struct {
	t                *testing.T
	isMariaDB        bool
	program          string
	empty            string // the data with which each server starts
	primary, replica *member
	front, link      *movableAddress // how the programs and the replica reach the primary
}

// member is one of the servers, with root's pool for the database shop.
type member struct {
	*mysqlServer
	database
	address string
}

// newSemiSynchronous takes the kind mariadb or mysql8.
func newSemiSynchronous(t *testing.T, kind string) *semiSynchronous {
	r := &semiSynchronous{t: t, isMariaDB: kind == "mariadb", program: mysqld[kind], empty: t.TempDir() + "/data"}
	r.front, r.link = newMovableAddress(t), newMovableAddress(t)
	install := []string{r.program, "--no-defaults", "--initialize-insecure", "--innodb-redo-log-capacity=8M"}
	if r.isMariaDB {
		r.program = mariadbd
		install = []string{
			"mariadb-install-db", "--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db",
			"--innodb-log-file-size=8M",
		}
	}
	cluster.NeedSetup(t, r.program)
	install = append(install, "--datadir="+r.empty, "--user="+must(user.Current()).Username, "--tmpdir="+t.TempDir())
	if out, err := exec.Command(install[0], install[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	check(os.RemoveAll(r.empty + "/auto.cnf")) // MySQL's servers must differ in this ID
	r.lead(r.newMember())
	return r
}

// inOwnWords translates MySQL's terms for MariaDB.
func (r *semiSynchronous) inOwnWords(text string) string {
	if !r.isMariaDB {
		return text
	}
	return strings.NewReplacer("REPLICATION SOURCE", "MASTER", "source", "master", "replica", "slave").Replace(text)
}

func (r *semiSynchronous) newMember() *member {
	m := &member{address: must(localcluster.FreeAddrs(1))[0]}
	host, port, err := net.SplitHostPort(m.address)
	check(err)
	flags := fmt.Sprintf("--skip-networking=0 --bind-address=%s --port=%s --server-id=%d ", host, port, 1+made.Add(1)) +
		"--log-bin=binlog --log-replica-updates --log-bin-trust-function-creators --rpl-semi-sync-replica-enabled " +
		"--sync-binlog=1 " +
		"--rpl-semi-sync-source-wait-point=AFTER_SYNC --rpl-semi-sync-source-timeout=4294967295 "
	if r.isMariaDB {
		flags += "--innodb-log-file-size=8M"
	} else {
		flags += "--plugin-load-add=semisync_source.so --plugin-load-add=semisync_replica.so --mysqlx=off " +
			"--innodb-redo-log-capacity=8M --innodb-log-writer-threads=off"
	}
	m.mysqlServer = newMySQLServer(r.program, strings.Fields(r.inOwnWords(flags))...)
	check(os.CopyFS(m.dir+"/data", os.DirFS(r.empty)))
	m.DB = must(sql.Open("mysql", m.dsn+"shop?multiStatements=true"))
	m.DB.SetMaxIdleConns(0) // a restart would break them
	r.t.Cleanup(m.remove)
	check(m.Start(context.Background()))
	m.run("SET sql_log_bin = 0; CREATE DATABASE shop")
	return m
}

// run needs no database.
func (m *member) run(statements string) {
	db := must(sql.Open("mysql", m.dsn+"?multiStatements=true"))
	must(db.Exec(statements))
	check(db.Close())
}

// show returns the only row of a statement by its columns, in lower case.
func (m *member) show(statement string) map[string]string {
	rows := must(m.Query(statement))
	defer func() { check(rows.Close()) }()
	names := must(rows.Columns())
	values := make([]any, len(names))
	for i := range values {
		values[i] = new(sql.NullString)
	}
	rows.Next()
	check(rows.Scan(values...))
	found := map[string]string{}
	for i, name := range names {
		found[strings.ToLower(name)] = values[i].(*sql.NullString).String
	}
	return found
}

func (m *member) remove() {
	check(m.mysqlServer.Close())
	check(m.DB.Close())
}

// lead sends the programs to a new primary, and gives it a replica, which reads its whole binary log.
func (r *semiSynchronous) lead(primary *member) {
	r.primary = primary
	primary.process.Args = append(primary.process.Args, r.inOwnWords("--rpl-semi-sync-source-enabled"))
	primary.run(r.inOwnWords("SET GLOBAL rpl_semi_sync_source_enabled = ON"))
	r.link.moveTo(primary.address)
	r.replica = r.newMember()
	host, port, err := net.SplitHostPort(r.link.address)
	check(err)
	const follow = "CHANGE REPLICATION SOURCE TO source_host = '%s', source_port = %s, source_user = 'root'; START replica"
	r.replica.run(r.inOwnWords(fmt.Sprintf(follow, host, port)))
	until("the replica follows", func() bool { return r.status("clients") == "1" })
	r.front.moveTo(primary.address)
}

// status returns one of the primary's figures for semi-synchronous replication.
func (r *semiSynchronous) status(name string) string {
	return r.primary.show(r.inOwnWords("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_" + name + "'"))["value"]
}

// restart ends the primary with that signal, and lets it serve the programs again.
func (r *semiSynchronous) restart(signal syscall.Signal) {
	check(r.primary.process.Stop(signal))
	check(r.primary.Start(context.Background()))
}

// promote kills the primary, and replaces it by its replica once that has applied its relay log.
func (r *semiSynchronous) promote() {
	r.primary.remove()
	until("the replica has applied all that it has", func() bool {
		state := r.replica.show(r.inOwnWords("SHOW replica STATUS"))
		if failure := state["last_sql_error"]; failure != "" {
			panic(failure)
		}
		return strings.Contains(state[r.inOwnWords("replica_sql_running_state")], "has read all relay log")
	})
	r.replica.run(r.inOwnWords("STOP replica; RESET replica ALL"))
	r.lead(r.replica)
}
