package database

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

const (
	shopCustomers = 8
	// shopBacklog is how many orders may be on their way. The customers keep that many there.
	shopBacklog = 40
)

// shopTables has the table in which each service records its orders, and the column with their IDs.
var shopTables = []struct{ service, table, id string }{
	{"api", "orders", "id"},
	{"payments", "payments", "id"},
	{"shipping", "shipments", "id"},
	{"mailer", "receipts", "order_id"},
}

// wholeShop is the running example. Its four databases are in one replicated server.
type wholeShop struct {
	*replicated
	cluster   *cluster.Cluster
	services  []*localcluster.Process // in the order of shopTables
	databases []database              // the same
	api, bank string                  // their addresses
	placed    atomic.Int64
}

func TestShopHandlesEachOrderOnceThroughKillsAndPromotions(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := startWholeShop(t)
	stopOrdering := s.keepOrdering()
	for round := range 45 {
		s.awaitProgress()
		switch round % 9 {
		case 0, 2, 4, 6:
			service := s.services[round%9/2]
			check(service.Stop(syscall.SIGKILL))
			check(service.Start())
		case 1, 3, 5:
			restart(s.cluster.Nodes[round%9/2])
		default:
			s.restartPrimary()
		}
	}
	for range 10 {
		s.awaitProgress()
		s.promote()
	}
	s.awaitProgress()
	stopOrdering()
	s.audit()
}

func startWholeShop(t *testing.T) *wholeShop {
	addresses := must(localcluster.FreeAddrs(2))
	s := &wholeShop{replicated: newReplicated(t), cluster: cluster.Start(t, 3), api: addresses[0], bank: addresses[1]}
	// These nodes have no logins, so all services are one user.
	definitions := strings.NewReplacer("user: shipping", "user: ANONYMOUS", "user: mailer", "user: ANONYMOUS").
		Replace(string(must(os.ReadFile(shopExample + "/definitions.yaml"))))
	cluster.CLI(t, s.cluster.Leader().Admin, definitions, "def", "apply", "-")

	shipping, mailer := t.TempDir()+"/shipping", shopExample+"/mailer/target"
	check(exec.Command("go", "build", "-C", shopExample+"/shipping", "-ldflags=-s", "-o", shipping).Run())
	cluster.NeedSetup(t, mailer+"/ready")
	classes := mailer + "/classes:" + mailer + "/lib/*"
	_, apiPort, _ := strings.Cut(s.api, ":")
	_, bankPort, _ := strings.Cut(s.bank, ":")
	s.start(cluster.Python(t, shopExample+"/bank/bank.py"), "BANK_PORT="+bankPort)
	for i, program := range []*exec.Cmd{
		shopsNode(t, shopExample+"/api/main.js"),
		cluster.Python(t, shopExample+"/payments/payments.py"),
		exec.Command(shipping),
		exec.Command("java", slices.Concat(quickJVM, []string{"-cp", classes, "shop.Mailer"})...),
	} {
		name := shopTables[i].service
		must(s.primary.Exec("CREATE DATABASE " + name))
		url := "postgres://postgres@" + s.front.address + "/" + name
		s.databases = append(s.databases, openDatabase(t, source{"pgx", url}))
		s.services = append(s.services, s.start(program, "BROKER_URL="+s.cluster.URLs(), "DATABASE_URL="+url,
			"SPRING_DATASOURCE_URL=jdbc:postgresql://"+s.front.address+"/"+name+"?user=postgres",
			"HTTP_PORT="+apiPort, "BANK_URL=http://"+s.bank))
	}
	return s
}

// shopsNode returns a command of a Node.js that is new enough for the shop's API.
func shopsNode(t *testing.T, args ...string) *exec.Cmd {
	cluster.NeedSetup(t, shopExample+"/api/node_modules/ready")
	return exec.Command(must(filepath.Abs("../../../.cache/orms/node/bin/node")), args...)
}

func (s *wholeShop) start(program *exec.Cmd, env ...string) *localcluster.Process {
	p := &localcluster.Process{Args: program.Args, Env: append(program.Env, env...), Log: s.t.TempDir() + "/log"}
	check(p.Start())
	s.t.Cleanup(func() {
		if log := must(os.ReadFile(p.Log)); s.t.Failed() {
			s.t.Logf("%s\n%s", p.Args, log[max(0, len(log)-3000):])
		}
		want(s.t, fmt.Sprint("the end of ", p.Args), p.Stop(syscall.SIGKILL), nil)
	})
	return p
}

// keepOrdering lets each customer place one order after the other, and repeat a request until it is confirmed. An
// order's cents are its number.
func (s *wholeShop) keepOrdering() (stop func()) {
	var customers sync.WaitGroup
	var stopped atomic.Bool
	for customer := range shopCustomers {
		customers.Go(func() {
			for tick := time.Tick(100 * time.Millisecond); !stopped.Load() && s.t.Context().Err() == nil; <-tick {
				if int(s.placed.Load()) < max(s.finished(), 0)+shopBacklog {
					n := s.placed.Add(1)
					comesTrue(func() bool { return s.order(customer, n) }) // the audit finds an order that has failed
				}
			}
		})
	}
	return func() {
		stopped.Store(true)
		customers.Wait()
	}
}

func (s *wholeShop) order(customer int, n int64) bool {
	body := strings.NewReader(fmt.Sprintf(`{"customer": "customer-%d", "cents": %d}`, customer, n))
	url := fmt.Sprint("http://", s.api, "/orders/", n)
	request := must(http.NewRequestWithContext(s.t.Context(), http.MethodPut, url, body))
	request.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(request)
	return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusAccepted
}

// finished returns how many orders have passed every service, or -1 if a database does not answer.
func (s *wholeShop) finished() int { return slices.Min(s.recorded()) }

// recorded returns how many orders each service has recorded, or -1 where its database does not answer.
func (s *wholeShop) recorded() (counts []int) {
	for i, db := range s.databases {
		count := -1
		_ = db.QueryRow("SELECT count(*) FROM " + shopTables[i].table).Scan(&count)
		counts = append(counts, count)
	}
	return counts
}

func (s *wholeShop) await(what string, holds func() bool) {
	if !comesTrue(holds) {
		s.t.Fatalf("timed out waiting until %s: %d of %d orders are finished", what, s.finished(), s.placed.Load())
	}
}

// awaitProgress waits for each service, also for one that is ahead of the others. A service that is still starting
// would end at a fault of its database, and nothing here would restart it.
func (s *wholeShop) awaitProgress() {
	var before []int
	s.await("the databases answer", func() bool {
		before = s.recorded()
		return slices.Min(before) >= 0
	})
	for i, x := range shopTables {
		s.await(x.service+" has recorded further orders", func() bool { return s.recorded()[i] >= before[i]+10 })
	}
}

// audit compares each database and the bank with the confirmed orders.
func (s *wholeShop) audit() {
	placed := int(s.placed.Load())
	s.await("all orders are finished", func() bool { return s.finished() >= placed })
	for _, db := range s.databases[:2] {
		s.await("an outbox is empty", func() bool { return db.count("oncemq.outbox") == 0 })
	}
	for _, address := range []string{"payments", "paid"} {
		s.cluster.Leader().AwaitDepth(address, 0)
	}
	for i, x := range shopTables {
		db := s.databases[i]
		rows, orders := db.count(x.table), db.count("(SELECT DISTINCT "+x.id+" FROM "+x.table+") AS orders")
		previous := "lag(" + x.id + "::int) OVER (PARTITION BY customer ORDER BY seq)"
		late := db.count("(SELECT " + x.id + "::int < " + previous + " AS late FROM " + x.table + ") AS orders WHERE late")
		s.t.Logf("%s: %d orders, %d lost, %d doubled, %d out of order", x.service, placed, placed-orders, rows-orders, late)
		want(s.t, "rows, orders and those out of order", [3]int{rows, orders, late}, [3]int{placed, placed, 0})
	}
	answer := must(http.DefaultClient.Do(must(http.NewRequestWithContext(s.t.Context(), "", "http://"+s.bank, nil))))
	defer func() { check(answer.Body.Close()) }()
	var charges map[string]int
	check(json.NewDecoder(answer.Body).Decode(&charges))
	want(s.t, "charges", len(charges), placed)
	for id, cents := range charges {
		want(s.t, "the cents of an order", fmt.Sprint(cents), id)
	}
}
