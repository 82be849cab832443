package database

import (
	"bytes"
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/oncemq/oncemq/internal/testkit"
)

// silenceOnce returns a way to a PostgreSQL database. The first connection that sends a text falls silent, as after a
// failover: the server forgets it, and the client is not told.
func silenceOnce(t *testing.T, db database, text string) (through database, happened *atomic.Bool) {
	address, front := must(url.Parse(db.DSN)), must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { check(front.Close()) })
	target := address.Host
	happened = new(atomic.Bool)
	carry := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		server := must(net.Dial("tcp", target))
		defer func() { _ = server.Close() }()          // it may be closed already
		go func() { _, _ = io.Copy(client, server) }() // it ends with either connection
		buffer := make([]byte, 1<<16)
		for n, err := client.Read(buffer); err == nil; n, err = client.Read(buffer) {
			if bytes.Contains(buffer[:n], []byte(text)) && happened.CompareAndSwap(false, true) {
				check(server.Close())
			}
			_, _ = server.Write(buffer[:n]) // a silent connection loses it
		}
	}
	go func() {
		for client, err := front.Accept(); err == nil; client, err = front.Accept() {
			go carry(client)
		}
	}()
	address.Host = front.Addr().String()
	return database{db.DB, source{db.source.Driver, address.String()}}, happened
}

func TestJavaRelayGivesUpASilentConnection(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	db, happened := silenceOnce(t, newDatabase(t, "pgx"), "enable_seqscan")
	s := outboxSite{t, newBroker(t), db, "oncemq_outbox"}
	java := s.start("java")
	java.create()
	java.add("open", "g", 0, 3)
	java.relay()
	s.wantInOrder("open", 3)
	want(t, "a connection has fallen silent", happened.Load(), true)
}
