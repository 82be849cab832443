package javascript

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/certstest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

const root = "../../../"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run(t testing.TB, cmd *exec.Cmd, env ...string) {
	t.Helper()
	cmd.Env = append(cmd.Environ(), env...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s: %v", filepath.Base(cmd.Path), err)
	}
}

func startPostgres(t testing.TB, settings ...string) (url string) {
	cluster.NeedSetup(t, "/usr/lib/postgresql")
	postgres := must(localcluster.StartPostgres(t.Context(), settings...))
	t.Cleanup(func() { testkit.Must(t, postgres.Close()) })
	return postgres.URL
}

var only = flag.String("only", "", "run only the tests of javascript/test whose names match this pattern")

// runTests runs a file of javascript/test.
func runTests(t *testing.T, file string, c *cluster.Cluster, site map[string]string) {
	site["tcp"] = c.Nodes[0].AMQP
	site["admin"] = c.Nodes[0].Admin
	site["binary"] = cluster.Binary(t)
	node := stomp.Node
	if site["library"] == "prisma" {
		node = stomp.NodeWithORMs
	}
	cmd := node(t, root+"javascript/test/"+file)
	if *only != "" {
		cmd.Args = slices.Insert(cmd.Args, len(cmd.Args)-1, "--test-name-pattern="+*only)
	}
	run(t, cmd, "SITE="+string(must(json.Marshal(site))))
}

func TestPackage(t *testing.T) {
	t.Parallel()
	ca, addrs := certstest.New(t), must(localcluster.FreeAddrs(3))
	site := map[string]string{"ca": ca.File, "tls": addrs[0], "ws": addrs[1], "wss": addrs[2], "password": `a:pass\word`}
	site["cert"], site["key"] = ca.Issue("shop", "shop")
	cert, key := ca.Issue("node", "127.0.0.1")
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{
		"--listen-tls", site["tls"], "--listen-ws", site["ws"], "--listen-wss", site["wss"],
		"--tls-cert", cert, "--tls-key", key, "--tls-client-ca", ca.File,
	}})
	cluster.CLI(t, c.Nodes[0].Admin, site["password"], "user", "add", "shop", "--role", "client", "--password-file", "-")
	cluster.CLI(t, c.Nodes[0].Admin, site["password"], "user", "add", "service", "--password-file", "-")
	cluster.CLI(t, c.Nodes[0].Admin, "", "grant", "set", "service", "service.#=send,consume,create")
	cluster.CLI(t, c.Nodes[0].Admin, site["password"],
		"user", "add", "limited", "--role", "client", "--password-file", "-")
	cluster.CLI(t, c.Nodes[0].Admin, "", "limit", "set", "limited", "connections=2")
	for _, name := range []string{"client", "receive", "reply", "retry", "limit", "json", "tracing"} {
		t.Run(name, func(t *testing.T) { runTests(t, name+".test.js", c, site) })
	}
}

func TestPackageAgreesWithTheExamplesOfAllLanguages(t *testing.T) {
	t.Parallel()
	run(t, stomp.Node(t, root+"javascript/test/examples.test.js"), "EXAMPLES="+must(filepath.Abs(root+"testdata")))
}

func TestPackageHasNoImportCircle(t *testing.T) {
	t.Parallel()
	run(t, stomp.Node(t, root+"javascript/test/imports.test.js"), "SOURCE="+must(filepath.Abs(root+"javascript/src")))
}

func TestHelperStartsClusters(t *testing.T) {
	t.Parallel()
	run(t, stomp.Node(t, root+"javascript/test/testing.test.js"), "ONCEMQ="+cluster.Binary(t))
}

func TestInboxAndOutbox(t *testing.T) {
	t.Parallel()
	c, url := cluster.Start(t, 1), startPostgres(t)
	runTests(t, "inbox.test.js", c, map[string]string{"postgres": url})
	runTests(t, "outbox.test.js", c, map[string]string{"postgres": url})
	t.Run("has the keys of Go and Python", func(t *testing.T) { compareInboxes(t, c, url) })
}

func TestService(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	cluster.CLI(t, c.Nodes[0].Admin, "", "policy", "set", "#", "max-failures=1")
	// The standby is missing, but only a test that asks for it waits.
	url := startPostgres(t, "synchronous_standby_names=*", "synchronous_commit=local")
	for _, library := range testkit.ByForm([]string{"url"}, []string{"url", "pg", "prisma", "drizzle", "knex"}) {
		t.Run(library, func(t *testing.T) {
			for _, file := range []string{"service.test.js", "service-trips.test.js", "service-batch.test.js"} {
				runTests(t, file, c, map[string]string{"postgres": url, "library": library})
			}
		})
	}
	t.Run("life", func(t *testing.T) {
		site := map[string]string{"postgres": url, "library": "url", "long": testkit.ByForm("", "yes")}
		runTests(t, "service-life.test.js", c, site)
	})
}

func TestClassifyKnowsTheErrorsOfORMs(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	run(t, stomp.NodeWithORMs(t, root+"javascript/test/orms.test.js"), "DATABASE_URL="+startPostgres(t),
		"EXAMPLES="+must(filepath.Abs(root+"testdata")))
}

// page.js gives the programs their messages, and checks what they have done.
func TestProgramsOfThePageWork(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c, dir := cluster.Start(t, 1), t.TempDir()
	page := string(must(os.ReadFile(root + "docs/clients/javascript.md")))
	page += string(must(os.ReadFile(root + "docs/reference/inbox-outbox.md")))
	for _, program := range must(filepath.Glob("testdata/by-hand/*.js")) { // which that page links
		page += "```js\n" + string(must(os.ReadFile(program))) + "```"
	}
	page = strings.ReplaceAll(page, "mq1,mq2,mq3", c.Nodes[0].AMQP)
	c.Check(os.WriteFile(dir+"/page.js", must(os.ReadFile("page.js")), 0o600))
	args := []string{c.URLs()}
	for _, block := range regexp.MustCompile("(?s)```js\n(.*?)```").FindAllStringSubmatch(page, -1) {
		name := fmt.Sprintf("./block%d.js", len(args))
		if strings.HasPrefix(block[1], "// shop.js\n") { // the others import it
			name = "./shop.js"
		}
		c.Check(os.WriteFile(filepath.Join(dir, name), []byte(block[1]), 0o600))
		args = append(args, name)
	}
	run(t, stomp.NodeWithORMs(t, dir+"/page.js", args...), "DATABASE_URL="+startPostgres(t), "ONCEMQ="+cluster.Binary(t))
}

func TestServicesOfTheGuideWork(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	c, dir := cluster.Start(t, 1), t.TempDir()
	cluster.CLI(t, c.Nodes[0].Admin, "", "queue", "create", "orders", "groups=serial", "retry-for=1h")
	c.Check(os.WriteFile(dir+"/guide.js", must(os.ReadFile("guide.js")), 0o600))
	var files []string
	for i, block := range must(manual.Read(root, "docs/clients/javascript-databases.md")).In("js") {
		code := strings.NewReplacer("mq1,mq2,mq3", c.Nodes[0].AMQP, "env.PORT", `env.PORT, "127.0.0.1"`).Replace(block.Code)
		files = append(files, fmt.Sprintf("./block%d.js", i))
		c.Check(os.WriteFile(filepath.Join(dir, files[i]), []byte(code), 0o600))
	}
	_, port, _ := strings.Cut(must(localcluster.FreeAddrs(1))[0], ":")
	run(t, stomp.NodeWithORMs(t, dir+"/guide.js", files...), "DATABASE_URL="+startPostgres(t), "PORT="+port,
		"NODES="+c.Nodes[0].AMQP)
}

func TestSettingsOfThePageLetNoLibraryCommitHalfOfATransaction(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	dir, shop := t.TempDir(), must(manual.Read(root, "docs/reference/inbox-outbox.md")).In("js")[0].Code
	testkit.Must(t, os.WriteFile(dir+"/shop.js", []byte(shop), 0o600))
	testkit.Must(t, os.WriteFile(dir+"/stalled.js", must(os.ReadFile("stalled.js")), 0o600))
	run(t, stomp.NodeWithORMs(t, dir+"/stalled.js"), "DATABASE_URL="+startPostgres(t))
}

func TestPackageInstallsWithoutACompiler(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	cluster.NeedSetup(t, root+".cache/stomp/ready")
	ws := must(localcluster.FreeAddrs(1))[0]
	c := cluster.StartWith(t, localcluster.Config{Dir: t.TempDir(), Nodes: 1, Flags: []string{"--listen-ws", ws}})
	run(t, stomp.Command("bash", "install.sh", c.URLs(), "ws://"+ws))
}
