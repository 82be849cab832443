package database

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// The matrix plays one list of scenarios (matrix_rows_test.go) against the services of all languages, with each kind of
// pool. A probe is a program that runs one service, and obeys the test.
//
// Its argument is a probeConfig. It creates the service "matrix" with a handler for the queue, and does not start it.
// It then reads a probeCommand from each line of its input, runs it beside the others, and prints a probeLine with its
// ID. It exits when its input ends. The commands are:
//
//	start, stop  those calls of the service
//	health       the result has "database", "broker" and "handlersHang"
//	transaction  plays the steps in a transaction of the service
//	own          plays them in the program's own transaction, on the pool that it has passed
//	deliver      gives them to the call for unit tests; the result has "outcome", and the addresses in "sent"
//	release      lets every step "hang" go on, now and later
//
// The handler's value is a script. It prints the event "began" with its attempt and its message's ID, plays the steps,
// and prints "ended". The steps are:
//
//	sql STATEMENT       runs it through the library's usual call
//	repeat STATEMENT    runs it until it fails
//	send ADDRESS GROUP  sends the value {}
//	fan ADDRESS N       sends it to the groups g0, g1 and so on
//	say WORD            prints that event
//	hang                waits for release, and ignores the signal
//	signal              waits for the signal, prints the event "signalled", and fails
//	fail, reject        end the handler in that way
//	later               ends it with RetryAfter, for an hour
//
// With a batch size, the handler takes batches. It prints the event "batch" with its size, does the above for each
// value, and returns at the first error. The steps send and fan name their message as the cause. Two others are like
// send: send-batch names the whole batch, and send-bare nothing.

// probeConfig has times in seconds. Zero values select the service's defaults.
type probeConfig struct {
	Way            string  `json:"way"`
	Broker         string  `json:"broker"`
	Database       string  `json:"database"`
	Queue          string  `json:"queue"`
	Timeout        float64 `json:"timeout"`
	Grace          float64 `json:"grace"`
	Concurrency    int     `json:"concurrency"`
	PoolSize       int     `json:"poolSize"`
	Isolation      string  `json:"isolation"`
	NoRelay        bool    `json:"noRelay"`
	NoCreateTables bool    `json:"noCreateTables"`
	CleanAfter     float64 `json:"cleanAfter"`
	Batch          int     `json:"batch"`
	BatchBytes     int     `json:"batchBytes"`
	BatchWait      float64 `json:"batchWait"`
}

type probeCommand struct {
	ID        int      `json:"id"`
	Do        string   `json:"do"`
	Steps     []string `json:"steps"`
	Isolation string   `json:"isolation,omitempty"`
}

// probeLine is the answer to a command, or an event.
type probeLine struct {
	ID      int         `json:"id,omitempty"`
	Error   string      `json:"error"`
	Result  probeResult `json:"result"`
	Event   string      `json:"event,omitempty"`
	Attempt int         `json:"attempt,omitempty"`
	Message string      `json:"message,omitempty"`
	Size    int         `json:"size,omitempty"`
}

type probeResult struct {
	Database     bool     `json:"database"`
	Broker       bool     `json:"broker"`
	HandlersHang bool     `json:"handlersHang"`
	Outcome      string   `json:"outcome"`
	Sent         []string `json:"sent"`
}

// script is a handler's value. Attempts after the first play Later, if there is any.
type script struct {
	Steps []string `json:"steps"`
	Later []string `json:"later,omitempty"`
}

// matrixWay is a column: a language, what it passes to its service, and a database.
type matrixWay struct {
	language, name string
	database       string // postgres, mariadb, mysql9 or sqlite
	isURL, isFast  bool
	hasBatches     bool
	// command returns the probe with an argument. It may skip the test.
	command func(t *testing.T, argument string) *exec.Cmd
	// lacks has the reason for each row that does not apply to this way alone.
	lacks map[string]string
}

// matrixWays is filled by each language's file.
var matrixWays []matrixWay

func (w matrixWay) String() string { return w.language + "-" + w.name + "@" + w.database }

// matrixRow is a scenario. lack, if not nil, returns why it does not apply to a way, or "".
type matrixRow struct {
	name   string
	play   func(*matrixCell)
	lack   func(matrixWay) string
	isFast bool
}

func TestServiceMatrix(t *testing.T) {
	t.Parallel()
	b, servers := newBrokerFor(t, 60*testkit.Patience), newOutageServers(t)
	var cells sync.WaitGroup
	slots := make(chan struct{}, 2*cellsAtOnce)
	for _, w := range matrixWays {
		for _, row := range matrixRows {
			if !testkit.Long() && (!w.isFast || !row.isFast) {
				continue
			}
			slots <- struct{}{}
			cells.Go(func() {
				defer func() { <-slots }()
				runCell(t, w.String()+"/"+row.name, func(t *testing.T) { playCell(t, b, servers, w, row) })
			})
		}
	}
	cells.Wait()
}

func playCell(t *testing.T, b *broker, servers outageServers, w matrixWay, row matrixRow) {
	reason := w.lacks[row.name]
	if row.lack != nil {
		reason = cmp.Or(row.lack(w), reason)
	}
	if reason != "" {
		t.Skip(reason)
	}
	c := &matrixCell{T: t, way: w, b: b, queue: newName()}
	switch w.database {
	case "postgres":
		server := servers.postgres().URL
		createDatabase(source{"pgx", server}, c.queue)
		c.use(openDatabase(t, source{"pgx", strings.Replace(server, "/postgres?", "/"+c.queue+"?", 1)}))
	case "mariadb":
		c.use(newDatabase(t, "mysql"))
	default:
		c.use(newDatabase(t, w.database))
	}
	row.play(c)
}

// matrixCell has a queue and a database of its own. Its probes reach a server through a network.
type matrixCell struct {
	*testing.T
	way     matrixWay
	b       *broker
	queue   string
	db      database
	network *network
	url     *url.URL // for the probes
}

func (c *matrixCell) use(db database) {
	c.db = db
	must(db.Exec("CREATE TABLE accounts (id INT PRIMARY KEY, cents INT)"))
	must(db.Exec("INSERT INTO accounts VALUES (1, 0)"))
	if c.way.database == "sqlite" {
		c.url = &url.URL{Scheme: "sqlite", Path: "/" + db.forPython()}
		return
	}
	front := must(net.Listen("tcp", "127.0.0.1:0"))
	if c.way.database == "postgres" {
		c.url = must(url.Parse(db.DSN))
		c.network = serveNetwork(c.T, front, "tcp", c.url.Host)
	} else {
		dsn := must(mysql.ParseDSN(db.DSN))
		c.url = &url.URL{Scheme: "mysql", User: url.User(dsn.User), Path: "/" + dsn.DBName}
		c.network = serveNetwork(c.T, front, "unix", dsn.Addr)
	}
	c.url.Host = front.Addr().String()
}

// send returns the message's ID.
func (c *matrixCell) send(s script) string {
	m := must(oncemq.NewJSON(s))
	m.ID = newName()
	c.b.send(c.queue, m)
	return fmt.Sprint(m.ID)
}

func (c *matrixCell) await(what string, holds func() bool) {
	c.Helper()
	if !eventually(holds) {
		c.Fatal("timed out waiting until " + what)
	}
}

// awaitEnd waits until the queue is empty, and checks what has become of its messages.
func (c *matrixCell) awaitEnd(rows, deadLetters int) {
	c.Helper()
	c.await("the queue is empty", func() bool { return c.b.depth(c.queue) == 0 })
	want(c, "dead letters", c.b.depth("DLQ."+c.queue), deadLetters)
	want(c, "rows", c.db.count("done"), rows)
}

// probe is the test's end of a probe. It is safe for concurrent use.
type probe struct {
	cell *matrixCell
	// kill ends its process, and waits for that.
	kill func()

	mu       sync.Mutex
	commands *json.Encoder
	lastID   int
	lines    []probeLine
	log      strings.Builder
	hasEnded bool
}

func (c *matrixCell) newProbe(config probeConfig) *probe {
	config.Way, config.Broker, config.Queue = c.way.name, cmp.Or(config.Broker, c.b.URLs()), c.queue
	config.Database = cmp.Or(config.Database, c.url.String())
	cmd := c.way.command(c.T, string(must(json.Marshal(config))))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p := &probe{cell: c, commands: json.NewEncoder(must(cmd.StdinPipe()))}
	cmd.Stderr = io.MultiWriter(c.Output(), p)
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	check(cmd.Start())
	p.kill = func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()
	}
	c.Cleanup(p.kill)
	go func() {
		for lines.Scan() {
			var line probeLine
			if json.Unmarshal(lines.Bytes(), &line) == nil {
				p.locked(func() { p.lines = append(p.lines, line) })
			}
		}
		p.locked(func() { p.hasEnded = true })
	}()
	return p
}

// startProbe returns a probe whose handler has attached.
func (c *matrixCell) startProbe(config probeConfig) *probe {
	c.Helper()
	p := c.newProbe(config)
	p.do("start")
	c.await("the handler has attached", func() bool { return p.do("health").Broker })
	return p
}

func (p *probe) locked(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

// Write takes the probe's standard error.
func (p *probe) Write(text []byte) (int, error) {
	p.locked(func() { p.log.Write(text) })
	return len(text), nil
}

func (p *probe) hasLogged(text string) (found bool) {
	p.locked(func() { found = strings.Contains(p.log.String(), text) })
	return found
}

// ask sends a command, and returns a function that waits for its answer.
func (p *probe) ask(command probeCommand) (answer func() probeLine) {
	p.locked(func() {
		p.lastID++
		command.ID, command.Steps = p.lastID, append([]string{}, command.Steps...)
		_ = p.commands.Encode(command) // the wait reports a probe that has ended
	})
	return func() probeLine {
		p.cell.Helper()
		return p.awaitLines("the answer to "+command.Do, 1, func(line probeLine) bool { return line.ID == command.ID })[0]
	}
}

// begin is do without the wait.
func (p *probe) begin(what string, steps ...string) (succeeds func() probeResult) {
	answer := p.ask(probeCommand{Do: what, Steps: steps})
	return func() probeResult {
		p.cell.Helper()
		line := answer()
		want(p.cell, "the error of "+what, line.Error, "")
		return line.Result
	}
}

// do runs a command that must succeed.
func (p *probe) do(what string, steps ...string) probeResult {
	p.cell.Helper()
	return p.begin(what, steps...)()
}

func (p *probe) fails(what string, steps ...string) bool {
	return p.ask(probeCommand{Do: what, Steps: steps})().Error != ""
}

// events waits for at least n events of a kind, and returns all.
func (p *probe) events(kind string, n int) []probeLine {
	p.cell.Helper()
	return p.awaitLines("the event "+kind, n, func(line probeLine) bool { return line.Event == kind })
}

func (p *probe) awaitLines(what string, n int, matches func(probeLine) bool) (found []probeLine) {
	p.cell.Helper()
	hasEnded := false
	p.cell.await("the probe prints "+what, func() bool {
		p.locked(func() {
			found = slices.DeleteFunc(slices.Clone(p.lines), func(line probeLine) bool { return !matches(line) })
			hasEnded = p.hasEnded
		})
		return len(found) >= n || hasEnded
	})
	if len(found) < n {
		p.cell.Fatal("the probe has ended before " + what)
	}
	return found
}
