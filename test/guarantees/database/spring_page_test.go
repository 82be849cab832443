package database

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

const (
	oldestBoot = "3.5.16"
	newestBoot = "4.2.1"

	postgresDriver = "<groupId>org.postgresql</groupId><artifactId>postgresql</artifactId>"
	mysqlDriver    = "<groupId>com.mysql</groupId><artifactId>mysql-connector-j</artifactId></dependency><dependency>" +
		"<groupId>com.kohlschutter.junixsocket</groupId><artifactId>junixsocket-native-common</artifactId>" +
		"<version>2.10.1</version></dependency><dependency><groupId>com.kohlschutter.junixsocket</groupId>" +
		"<artifactId>junixsocket-mysql</artifactId><version>2.10.1</version>"
)

// writeShop writes the Maven project of the manual's page into a new folder, with a version of Boot and a driver.
func writeShop(t *testing.T, boot, driver string) string {
	page, project := must(manual.Read("../../..", "docs/clients/spring.md")), t.TempDir()
	want(t, "the page names the newest Boot", strings.Contains(page.Code("xml"), newestBoot), true)
	files := map[string]string{
		"pom.xml": strings.NewReplacer(newestBoot, boot, postgresDriver, driver).Replace(page.Code("xml")),
		"src/main/resources/application.properties": page.Code("properties"),
	}
	for _, block := range page.In("java") {
		class := regexp.MustCompile(`(?m)^class (\w+)`).FindStringSubmatch(block.Code)[1]
		folder := "src/main/java/shop/"
		if strings.HasSuffix(class, "Test") {
			folder = "src/test/java/shop/"
		}
		files[folder+class+".java"] = block.Code
	}
	for name, text := range files {
		check(os.MkdirAll(filepath.Dir(project+"/"+name), 0o700))
		check(os.WriteFile(project+"/"+name, []byte(text), 0o600))
	}
	return project
}

func TestShopOfThePagePassesItsOwnTest(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, boot := range []string{oldestBoot, newestBoot} {
		t.Run(boot, func(t *testing.T) { mavenTest(t, writeShop(t, boot, postgresDriver)) })
	}
}

// databaseServer is a database server.
type databaseServer interface {
	Kill() error
	Start(ctx context.Context) error
}

// pageShop is the page's running service, on three nodes with TLS.
type pageShop struct {
	*example
	address string // of its web server
}

func startShop(t *testing.T, project string, db database) pageShop {
	cluster.NeedSetup(t, springExample+"/target/ready")
	runJava(t, exec.Command("mvn", "-q", "-B", "-f", project, "compile", "dependency:copy-dependencies",
		"-DincludeScope=runtime"))
	c, nodes, ca := startTLSCluster(t)
	address := must(localcluster.FreeAddrs(1))[0]
	host, port, _ := strings.Cut(address, ":")
	timeLimit := "&socketTimeout=30"
	if db.isMySQL() {
		timeLimit = "&socketTimeout=30000"
	}
	// It has the optimizing compiler, without which each login's password hash takes many times as long.
	args := []string{
		"java", "-Djava.io.tmpdir=" + t.TempDir(), "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=4",
		"-cp", project + "/target/classes:" + project + "/target/dependency/*", "shop.Shop",
		"--server.address=" + host, "--server.port=" + port, "--spring.application.name=shop",
		"--spring.datasource.url=" + db.forJava() + timeLimit,
		"--oncemq.url=" + nodes, "--oncemq.user=bank", "--oncemq.password=secret",
		"--oncemq.ssl.bundle=mq", "--spring.ssl.bundle.pem.mq.truststore.certificate=file:" + ca,
	}
	return pageShop{startService(t, c, db, args), address}
}

// order places n orders, four at a time. Like a customer, it repeats a request until that is confirmed.
func (s pageShop) order(n int) {
	const callers = 4
	var placing sync.WaitGroup
	for caller := range callers {
		placing.Go(func() {
			for id := s.sent + 1 + caller; id <= s.sent+n; id += callers {
				url := fmt.Sprintf("http://%s/orders/%d?customer=c%d", s.address, id, id%97)
				until("an order is confirmed; see "+s.worker.Log, func() bool { return put(s.t.Context(), url) })
			}
		})
	}
	placing.Wait()
	s.sent += n
}

// listener waits until the broker lists a connection with all the listener's threads, and returns its ID.
func (s pageShop) listener() (id string) {
	s.until("the broker lists 16 consumers", func() bool {
		var list struct{ Connections []adminapi.Connection }
		if adminapi.Call(s.t.Context(), s.cluster.Leader().Admin, http.MethodGet, "/api/v1/connections", nil,
			&list) != nil {
			return false
		}
		for _, c := range list.Connections {
			if c.Name == "shop" && c.Consumers == 16 {
				id = fmt.Sprint(c.ID)
			}
		}
		return id != ""
	})
	return id
}

// closeListener closes the listener's connection. One that Spring has just replaced by itself does not count.
func (s pageShop) closeListener() {
	s.until("the listener's connection is closed", func() bool {
		path := "/api/v1/connections/" + s.listener()
		return adminapi.Call(s.t.Context(), s.cluster.Leader().Admin, http.MethodDelete, path, nil, nil) == nil
	})
}

// keepLedger places 100 orders in each round. While they are at work, it closes the listener's connection. In every
// period of rounds, it also kills each node, the service and the database.
func (s pageShop) keepLedger(server databaseServer, rounds, period int) {
	for round := range rounds {
		s.order(50)
		s.until("the listener has reached the new orders", func() (reached bool) {
			// This fails for connections from before a kill, as does the query below.
			_ = s.db.QueryRow(fmt.Sprint("SELECT count(*) > ", s.sent-50, " FROM purchase WHERE bills > 0")).Scan(&reached)
			return reached
		})
		s.closeListener()
		s.order(50)
		switch step := round % period; step {
		case 0, 1, 2:
			restart(s.cluster.Nodes[step])
		case 3:
			s.killWorker()
		case 4:
			check(server.Kill())
			check(server.Start(s.t.Context()))
		}
	}
	s.until("all orders are billed, and the outbox is empty", func() (done bool) {
		_ = s.db.QueryRow("SELECT NOT EXISTS (SELECT 1 FROM purchase WHERE bills = 0) " +
			"AND NOT EXISTS (SELECT 1 FROM oncemq_outbox)").Scan(&done)
		return done
	})
	s.awaitDepth("orders", 0)
	s.awaitDepth("DLQ.orders", 0)
	want(s.t, "orders", s.db.count("purchase"), s.sent)
	want(s.t, "orders that are billed once", s.db.count("purchase WHERE bills = 1"), s.sent)
	s.auditReplies("bills")
	s.listener()
	s.t.Logf("%d orders, bookings and replies, once each, by 16 consumers; %d closed connections; "+
		"kills: %d of nodes, %d of the service, %[4]d of the database", s.sent, rounds, 3*rounds/period, rounds/period)
}

func TestShopOfThePageBillsEachOrderOnce(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	for _, boot := range []string{newestBoot, oldestBoot} {
		t.Run(boot, func(t *testing.T) {
			server, db := ownPostgres(t)
			startShop(t, writeShop(t, boot, postgresDriver), db).keepLedger(server, testkit.ByNight(20, 60), 20)
		})
	}
	t.Run("mysql", func(t *testing.T) {
		cluster.NeedSetup(t, mysqld["mysql8"])
		server := startMySQL("mysql8")
		t.Cleanup(func() { check(server.Close()) })
		createDatabase(source{"mysql", server.dsn}, "shop")
		db := openDatabase(t, source{"mysql", server.dsn + "shop"})
		startShop(t, writeShop(t, newestBoot, mysqlDriver), db).keepLedger(server, 6, 6)
	})
}
