package database

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
)

// In these tests a program consumes a message, writes a row into each of its databases, and sends a message. A
// step is one write to any of its sockets. For each step, one run is killed after it, and another loses that
// connection instead of getting the answer. A second process then recovers, and redoes the work if the message
// is redelivered.

const victimVariable = "ONCEMQ_TEST_VICTIM"

// programConfig tells a program what to do, and where its fault happens.
type programConfig struct {
	Mode    string // "inbox" (with an outbox), "last" or "xa"
	Name    string // the coordinator's name, unique because MariaDB lists the prepared transactions of all tests
	URLs    string
	Sources []source
	Step    int64 // the step of the fault, or 0 for none
	Kill    bool
}

// program is one run of the application.
type program struct {
	programConfig
	left    atomic.Int64 // steps until the fault
	client  *oncemq.Client
	session *oncemq.Session
	in      *oncemq.Receiver
	inbox   oncesql.Inbox
	outbox  oncesql.Outbox
	last    oncesql.LastResource
	xa      oncesql.XA
}

type steppedConn struct {
	net.Conn
	p   *program
	cut atomic.Bool
}

func (c *steppedConn) Write(b []byte) (int, error) {
	if c.p.left.Add(-1) != 0 {
		return c.Conn.Write(b)
	}
	c.cut.Store(true)
	n, err := c.Conn.Write(b)
	if c.p.Kill {
		check(syscall.Kill(os.Getpid(), syscall.SIGKILL))
		select {}
	}
	c.Close()
	return n, err
}

func (c *steppedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.cut.Load() {
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func (p *program) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &steppedConn{Conn: c, p: p}, nil
}

func (p *program) open(s source) *sql.DB {
	switch s.Driver {
	case "pgx":
		cfg := must(pgx.ParseConfig(s.DSN))
		cfg.DialFunc, cfg.DefaultQueryExecMode = p.dial, pgx.QueryExecModeExec // a step for each statement
		return stdlib.OpenDB(*cfg)
	case "mysql":
		cfg := must(mysql.ParseDSN(s.DSN))
		cfg.DialFunc, cfg.InterpolateParams, cfg.Logger = p.dial, true, &mysql.NopLogger{}
		return sql.OpenDB(must(mysql.NewConnector(cfg)))
	}
	return must(sql.Open(s.Driver, s.DSN))
}

func start(ctx context.Context, o programConfig) *program {
	p := &program{programConfig: o}
	p.client = must(oncemq.Dial(ctx, o.URLs, &oncemq.Config{DialContext: p.dial, Failover: patient}))
	// so that no delivery stays reserved for a killed run
	p.session = must(p.client.OpenSession(ctx, &oncemq.SessionOptions{OnFailover: oncemq.Rollback}))
	p.in = must(p.session.NewReceiver(ctx, "in", &oncemq.ReceiverOptions{Prefetch: 1}))
	must(p.session.Sender(ctx, "out"))
	p.xa = oncesql.XA{Client: p.client, Name: o.Name, Databases: map[string]*sql.DB{}, Grace: time.Nanosecond}
	for _, s := range o.Sources {
		p.xa.Databases[s.Driver] = p.open(s)
		check(p.xa.Databases[s.Driver].Ping())
	}
	db := p.xa.Databases[o.Sources[0].Driver]
	p.inbox.DB = db
	p.outbox = oncesql.Outbox{DB: db, Poll: 10 * time.Millisecond, PollOnly: true, Logger: slog.New(slog.DiscardHandler)}
	p.last = oncesql.LastResource{Client: p.client, DB: db, Name: o.Name}
	return p
}

func (p *program) close(ctx context.Context) {
	p.client.Close(ctx)
	for _, db := range p.xa.Databases {
		db.Close()
	}
}

// handle does the work of one message.
func (p *program) handle(ctx context.Context, d *oncemq.Delivery) error {
	m := &oncemq.Message{To: "out"}
	move := func(tx *oncemq.Tx) error {
		return cmp.Or(tx.Accept(d), tx.Send(ctx, must(p.session.Sender(ctx, "out")), m))
	}
	switch p.Mode {
	case "inbox":
		defer p.relay(ctx)
		return p.inbox.Handle(ctx, d, func(ctx context.Context, tx *sql.Tx) error { return cmp.Or(work(ctx, tx), p.outbox.Add(ctx, tx, m)) })
	case "last":
		sqlTx, err := p.last.DB.Begin()
		if err != nil {
			return err
		}
		defer sqlTx.Rollback()
		tx := must(p.session.Begin(ctx))
		if err := cmp.Or(work(ctx, sqlTx), move(tx)); err != nil {
			return err
		}
		return p.last.Commit(ctx, tx, sqlTx)
	}
	return p.xa.InTx(ctx, p.session, func(tx *oncemq.Tx, db map[string]*sql.Conn) error {
		for _, conn := range db {
			if _, err := conn.ExecContext(ctx, "INSERT INTO done VALUES (1)"); err != nil {
				return err
			}
		}
		return move(tx)
	})
}

// relay empties the outbox. It does not poll an empty one, so that polls do not count as steps.
func (p *program) relay(ctx context.Context) {
	db := database{DB: must(sql.Open(p.Sources[0].Driver, p.Sources[0].DSN))}
	defer db.Close()
	if db.count("oncemq_outbox") == 0 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		until("the outbox is empty", func() bool { return db.count("oncemq_outbox") == 0 })
		cancel()
	}()
	_ = p.outbox.Relay(ctx, p.client)
}

// recover runs the recovery, and reports whether nothing is left to recover.
func (p *program) recover(ctx context.Context) bool {
	switch p.Mode {
	case "inbox":
		p.relay(ctx)
	case "last":
		check(p.last.Recover(ctx))
	default:
		// MariaDB keeps a branch tied to its connection until it notices that the connection has ended
		orphans, _ := p.xa.Recover(ctx)
		return !slices.ContainsFunc(orphans, func(b oncesql.Branch) bool { return b.Coordinator == p.Name })
	}
	return true
}

// handleOne handles one message. It returns the reported outcome, and whether the run reached the step of its
// fault.
func handleOne(ctx context.Context, o programConfig) (told oncemq.Outcome, hit bool) {
	p := start(ctx, o)
	defer p.close(ctx)
	d := must(p.in.Receive(ctx))
	p.left.Store(o.Step)
	told = oncemq.OutcomeOf(p.handle(ctx, d))
	return told, p.left.Swap(0) <= 0
}

func victim(text string) {
	var o programConfig
	check(json.Unmarshal([]byte(text), &o))
	handleOne(context.Background(), o)
}

// runWithFault runs a program with its fault, in a child process if the fault is a kill.
func runWithFault(t *testing.T, ctx context.Context, o programConfig) (told oncemq.Outcome, hit bool) {
	if !o.Kill {
		return handleOne(ctx, o)
	}
	cmd := exec.CommandContext(ctx, os.Args[0])
	cmd.Env = append(os.Environ(), victimVariable+"="+string(must(json.Marshal(o))))
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() > 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	return oncemq.Unknown, err != nil
}

func everyStep(t *testing.T, b *broker, mode string, dbs ...database) {
	o := programConfig{Mode: mode, Name: newName(), URLs: b.URLs()}
	for _, db := range dbs {
		o.Sources = append(o.Sources, db.source)
	}
	recoverer := start(b.ctx, o)
	defer recoverer.close(b.ctx)
	check(errors.Join(recoverer.in.Close(b.ctx), recoverer.inbox.CreateTable(b.ctx),
		recoverer.outbox.CreateTable(b.ctx), recoverer.last.CreateTable(b.ctx)))
	sent, redone := 0, 0
	kills := testkit.ByForm([]bool{mode != "xa"}, []bool{true, false})
	for _, o.Kill = range kills {
		o.Step = 0
		for hit := true; hit; {
			o.Step, sent = o.Step+1, sent+1
			at := fmt.Sprintf("step %d, kill %v", o.Step, o.Kill)
			b.send("in", &oncemq.Message{ID: fmt.Sprint(sent)})
			var told oncemq.Outcome
			told, hit = runWithFault(t, b.ctx, o)
			was, in := oncemq.Committed, must(recoverer.session.NewReceiver(b.ctx, "in", nil))
			until(at+": it is done", func() bool {
				if d, err := in.ReceiveNoWait(b.ctx); err == nil {
					was, redone = oncemq.RolledBack, redone+1
					check(recoverer.handle(b.ctx, d))
				}
				consumed := b.depth("in") == 0
				return recoverer.recover(b.ctx) && consumed
			})
			check(in.Close(b.ctx))
			if told != oncemq.Unknown {
				want(t, at+": it was told", told, was)
			}
			want(t, at+": messages", b.depth("out"), sent)
			for _, db := range dbs {
				want(t, at+": rows in "+db.source.Driver, db.count("done"), sent)
			}
		}
	}
	want(t, "decisions left", dbs[0].count("oncemq_commits")+b.depth("oncesql.xa."+o.Name), 0)
	t.Logf("%d faults, after %d of which the message was redelivered", sent-len(kills), redone)
	if sent < 4*len(kills) {
		t.Error("there were hardly any steps")
	}
}

func TestInboxAndOutboxSurviveAFaultAtEveryStep(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) { everyStep(t, b, "inbox", db) })
}

func TestLastResourceAtEveryStep(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, b *broker, db database) { everyStep(t, b, "last", db) })
}

func TestXAAtEveryStep(t *testing.T) {
	t.Parallel()
	dbs := []database{newDatabase(t, "pgx")}
	if testkit.Long() {
		dbs = append(dbs, newDatabase(t, "mysql"))
	}
	everyStep(t, newBroker(t), "xa", dbs...)
}
