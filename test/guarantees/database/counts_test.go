package database

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/url"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// meter is a proxy that counts PostgreSQL's answers.
type meter struct{ roundTrips, statements, conflicts atomic.Int64 }

// startMeter returns the URL that reaches a server through the meter.
func startMeter(t *testing.T, server string) (*meter, string) {
	m, u := &meter{}, must(url.Parse(server))
	listener, target := must(net.Listen("tcp", "127.0.0.1:0")), u.Host
	t.Cleanup(func() { check(listener.Close()) })
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go m.serve(client, must(net.Dial("tcp", target)))
		}
	}()
	u.Host = listener.Addr().String()
	return m, u.String()
}

func (m *meter) serve(client, server net.Conn) {
	defer func() { _ = client.Close() }()
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	var previous byte
	for answers := bufio.NewReader(server); ; {
		header, err := answers.Peek(5)
		if err != nil {
			return
		}
		answer := make([]byte, 1+binary.BigEndian.Uint32(header[1:]))
		if _, err := io.ReadFull(answers, answer); err != nil {
			return
		}
		m.count(previous, answer)
		previous = answer[0]
		_, _ = client.Write(answer) // if the client has gone, the next read fails
	}
}

func (m *meter) count(previous byte, answer []byte) {
	const readyForQuery, emptyQuery, commandComplete, errorResponse = 'Z', 'I', 'C', 'E'
	switch kind := answer[0]; {
	case kind == readyForQuery && previous != emptyQuery: // pgx pings a connection that was idle for a second
		m.roundTrips.Add(1)
	case kind == commandComplete:
		m.statements.Add(1)
	case kind == errorResponse && bytes.Contains(answer, []byte("\x00C40001\x00")):
		m.conflicts.Add(1)
	}
}

// metered runs a test in each language, with a cell whose workers reach a database of their own through a meter.
func metered(t *testing.T, test func(c *cell, m *meter)) {
	testkit.LongOnly(t)
	t.Parallel()
	b, drivers := newBrokerFor(t, time.Hour), newDrivers(t, *release)
	for _, library := range []string{"pgx", "psycopg", "psycopg2", "sqlalchemy", "django", "asyncpg"} {
		t.Run(library, func(t *testing.T) {
			w := way{library, "postgres"}
			needs(t, w)
			s := newSite(t, b, w.database)
			m, dsn := startMeter(t, s.db.DSN)
			s.db.DSN = dsn
			c := newCell(t, b, s, drivers.of(w), w)
			test(c, m)
			c.finish()
		})
	}
}

// warmUp is enough messages for a driver to prepare its statements.
const warmUp = 8

// costOf sends a payment, and returns how much a counter has grown when it is booked that often and consumed.
func (c *cell) costOf(counter *atomic.Int64, bookings int, attempts ...attempt) int64 {
	before := counter.Load()
	c.send(c.name, c.owe(attempts...))
	c.owed[len(c.owed)] = bookings
	c.settle()
	c.await("the queue is empty", func() bool { return c.depth(c.name) == 0 })
	return counter.Load() - before
}

func wantBetween(t *testing.T, what string, got, least, most float64) {
	t.Helper()
	t.Logf("%s: %v", what, got)
	if got < least || got > most {
		t.Errorf("%s: want %v to %v", what, least, most)
	}
}

func TestAMessageWithOneInsertTakesAtMostFiveRoundTrips(t *testing.T) {
	metered(t, func(c *cell, m *meter) {
		c.start(c.name, "")
		// The statement is the same for each payment, because a driver may take a round trip to prepare a new one.
		next := attempt{"run INSERT INTO bookings (account, n) SELECT '" + c.name + "', count(*) + 1 FROM bookings"}
		var costs []int64
		for range warmUp + 4 {
			costs = append(costs, c.costOf(&m.roundTrips, 1, next))
		}
		wantBetween(c.t, "round trips", float64(slices.Max(costs[warmUp:])), 3, 5)
	})
}

// Two chains of jobs differ only in their length, so the difference is what the jobs in the middle cost.
func TestAJobThatAddsItsSuccessorTakesAtMostSevenStatements(t *testing.T) {
	metered(t, func(c *cell, m *meter) {
		c.start(c.name, "")
		chain := func(jobs int) int64 {
			return c.costOf(&m.statements, jobs+1, append(slices.Repeat([]attempt{{"book", "successor"}}, jobs), books)...)
		}
		chain(2)
		wantBetween(c.t, "statements", float64(chain(6)-chain(2))/4, 5, 7)
	})
}

func TestUnrelatedMessagesDoNotConflictAtSerializable(t *testing.T) {
	metered(t, func(c *cell, m *meter) {
		c.site.db.setDefault(serializable)
		// The test's own queries must cause no conflict.
		c.site.db.DB = c.site.db.reopen(c.t, c.site.db.DSN+"&default_transaction_isolation=read%20committed").DB
		out := must(c.session.Sender(c.ctx, c.name))
		for range 400 {
			must(out.SendAsync(c.ctx, c.owe(books)))
		}
		c.concurrency = 4
		c.start(c.name, "")
		c.start(c.name, "") // a pool has only two connections
		c.settle()
		wantBetween(c.t, "conflicts", float64(m.conflicts.Load()), 0, 0)
	})
}
