package database

import (
	"bytes"
	"encoding/hex"
	"net"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"
)

// network is a proxy between programs and a database, on which connections fail. It is safe for concurrent use.
type network struct {
	mu    sync.Mutex
	wires []*wire

	requests, answers atomic.Pointer[trap]
	roundTrips        atomic.Int64
}

// wire is one connection. If it is silent, it loses all data, and neither end learns that the other has closed.
type wire struct {
	client, server net.Conn
	silent, closed atomic.Bool
	asked          atomic.Bool // the client has sent something since the last answer
}

// newNetwork also returns the database with a DSN that leads through the network. Its pool still goes past that.
func newNetwork(t *testing.T, db database) (*network, database) {
	var front net.Listener
	var target string
	if db.source.Driver == "pgx" {
		front = must(net.Listen("tcp", "127.0.0.1:0"))
		target = must(url.Parse(db.DSN)).Host
	} else {
		dir := must(os.MkdirTemp("", "oncemq-proxy-")) // the test's own folder has too long a name for a socket
		t.Cleanup(func() { check(os.RemoveAll(dir)) })
		front = must(net.Listen("unix", dir+"/socket"))
		target = must(mysql.ParseDSN(db.DSN)).Addr
	}
	db.DSN = strings.Replace(db.DSN, target, front.Addr().String(), 1)
	return serveNetwork(t, front, front.Addr().Network(), target), db
}

// serveNetwork connects the clients of front with a server.
func serveNetwork(t *testing.T, front net.Listener, kind, target string) *network {
	n := &network{}
	t.Cleanup(func() {
		check(front.Close())
		n.cut()
	})
	go func() {
		for client, err := front.Accept(); err == nil; client, err = front.Accept() {
			n.connect(&wire{client: client, server: must(net.Dial(kind, target))})
		}
	}()
	return n
}

func (n *network) connect(w *wire) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.wires = append(n.wires, w)
	go w.carry(w.client, w.server, func(request []byte) {
		w.asked.Store(true)
		springTrap(&n.requests, request)
	})
	go w.carry(w.server, w.client, func(answer []byte) {
		if w.asked.Swap(false) {
			n.roundTrips.Add(1)
		}
		springTrap(&n.answers, answer)
	})
}

func (w *wire) carry(from, to net.Conn, inspect func([]byte)) {
	buffer := make([]byte, 1<<16)
	for size, err := from.Read(buffer); err == nil; size, err = from.Read(buffer) {
		inspect(buffer[:size])
		if !w.silent.Load() {
			_, _ = to.Write(buffer[:size]) // if that end has gone, the other direction notices
		}
	}
	if !w.silent.Load() {
		w.close()
	}
}

func (w *wire) close() {
	w.closed.Store(true)
	_ = w.client.Close() // either may be closed already
	_ = w.server.Close()
}

// beforeAnswer calls act before the next answer that contains the text, as it is or in hexadecimal, goes to its client.
// The result reports whether act has returned.
func (n *network) beforeAnswer(text string, act func()) (happened func() bool) {
	return setTrap(&n.answers, text, act)
}

// beforeRequest is beforeAnswer for the other direction.
func (n *network) beforeRequest(text string, act func()) (happened func() bool) {
	return setTrap(&n.requests, text, act)
}

type trap struct {
	text []byte
	act  func()
	done atomic.Bool
}

func setTrap(slot *atomic.Pointer[trap], text string, act func()) (happened func() bool) {
	t := &trap{text: []byte(text), act: act}
	slot.Store(t)
	return t.done.Load
}

func springTrap(slot *atomic.Pointer[trap], data []byte) {
	t := slot.Load()
	found := t != nil && (bytes.Contains(data, t.text) || bytes.Contains(data, hex.AppendEncode(nil, t.text)))
	if found && slot.CompareAndSwap(t, nil) {
		t.act()
		t.done.Store(true)
	}
}

// silence makes the present connections silent. The server keeps their sessions, and new connections work.
func (n *network) silence() { n.each(func(w *wire) { w.silent.Store(true) }) }

// vanish is the loss of the database's host, and a failover: the present connections drop even TCP's own packets, and
// their sessions end.
func (n *network) vanish() {
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	n.each(func(w *wire) {
		w.silent.Store(true)
		_ = w.server.Close() // either end may be closed already
		if client, isTCP := w.client.(*net.TCPConn); isTCP {
			_ = client.SetKeepAlive(false)
			_ = must(client.SyscallConn()).Control(func(fd uintptr) {
				check(unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll))
			})
		}
	})
}

// cut closes the present connections.
func (n *network) cut() { n.each((*wire).close) }

// cutSilent closes the silent connections, as the kernel does in the end.
func (n *network) cutSilent() {
	n.each(func(w *wire) {
		if w.silent.Load() {
			w.close()
		}
	})
}

// open counts the connections that have not been closed.
func (n *network) open() (count int) {
	n.each(func(w *wire) {
		if !w.closed.Load() {
			count++
		}
	})
	return count
}

func (n *network) each(do func(*wire)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range n.wires {
		do(w)
	}
}
