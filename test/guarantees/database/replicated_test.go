package database

import (
	"database/sql"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// replicated is a primary of PostgreSQL with a synchronous standby. It trusts every user.
type replicated struct {
	t                *testing.T
	primary, standby *replica
	front, link      *movableAddress // how the programs and the standby reach the primary
}

func newReplicated(t *testing.T) *replicated {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	r := &replicated{t: t, front: newMovableAddress(t), link: newMovableAddress(t)}
	r.lead(newReplica(t, "initdb", "--auth=trust", "--encoding=UTF8", "--no-locale", "--wal-segsize=1"))
	return r
}

// lead sends the programs to a new primary, and gives it a standby. Their commits wait until that has caught up.
func (r *replicated) lead(primary *replica) {
	r.primary = primary
	r.front.moveTo(primary.address)
	r.link.moveTo(primary.address)
	r.standby = newReplica(r.t, "pg_basebackup", "--dbname=postgres://"+r.link.address, "--write-recovery-conf",
		"--checkpoint=fast", "--wal-method=fetch", "--no-manifest")
	until("the standby follows", func() bool {
		return primary.count("pg_stat_replication WHERE sync_state = 'sync'") == 1
	})
}

// promote ends the primary without a shutdown, and replaces it by its standby.
func (r *replicated) promote() {
	r.primary.remove()
	want(r.t, "promotions", r.standby.count("pg_promote(true, 600) AS promoted WHERE promoted"), 1)
	r.lead(r.standby)
}

func (r *replicated) restartPrimary() {
	r.primary.crash()
	r.primary.start()
}

// replica is one of the servers, with its superuser's pool.
type replica struct {
	database
	dir, address string
	process      localcluster.Process
}

// newReplica creates a server's data with a program of PostgreSQL, and starts the server.
func newReplica(t *testing.T, program string, args ...string) *replica {
	const nobody = 65534 // PostgreSQL refuses to run as root
	programs := filepath.Dir(must(filepath.Glob("/usr/lib/postgresql/*/bin/initdb"))[0])
	r := &replica{dir: must(os.MkdirTemp("", "oncemq-replica-")), address: must(localcluster.FreeAddrs(1))[0]}
	r.DB = must(sql.Open("pgx", "postgres://postgres@"+r.address+"/postgres?sslmode=disable"))
	t.Cleanup(r.remove)
	r.process.Log = r.dir + "/log"
	if os.Getuid() == 0 {
		r.process.User = nobody
		check(os.Chown(r.dir, nobody, nobody))
	}
	data := r.dir + "/data"
	r.process.Args = append([]string{programs + "/" + program, "-D", data, "--username=postgres", "--no-sync"}, args...)
	check(r.process.Start())
	check(r.process.Wait())
	host, port, err := net.SplitHostPort(r.address)
	check(err)
	r.process.Args = []string{
		programs + "/postgres", "-D", data, "-h", host, "-p", port, "-k", "", "--fsync=off", "--autovacuum=off",
		"--synchronous_standby_names=*", "--wal_keep_size=256MB",
	}
	r.start()
	return r
}

func (r *replica) start() {
	check(r.process.Start())
	until("the server answers", func() bool { return r.Ping() == nil })
}

// crash ends the server and all its sessions at once.
func (r *replica) crash() { check(r.process.Stop(syscall.SIGQUIT)) }

func (r *replica) remove() {
	r.crash()
	check(r.Close())
	check(os.RemoveAll(r.dir))
}

// movableAddress leads to one server at a time, as a virtual IP does.
type movableAddress struct {
	address string

	mu      sync.Mutex
	target  string
	network network
}

func newMovableAddress(t *testing.T) *movableAddress {
	front := must(net.Listen("tcp", "127.0.0.1:0"))
	a := &movableAddress{address: front.Addr().String()}
	t.Cleanup(func() {
		check(front.Close())
		a.moveTo("")
	})
	go func() {
		for client, err := front.Accept(); err == nil; client, err = front.Accept() {
			a.serve(client)
		}
	}()
	return a
}

func (a *movableAddress) serve(client net.Conn) {
	a.mu.Lock()
	defer a.mu.Unlock()
	server, err := net.Dial("tcp", a.target)
	if err != nil {
		check(client.Close())
		return
	}
	a.network.connect(&wire{client: client, server: server})
}

// moveTo closes the present connections. New ones fail if the target is empty.
func (a *movableAddress) moveTo(target string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.target = target
	a.network.cut()
}
