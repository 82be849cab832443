package tlsconn

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/certstest"
)

// wire counts writes, and limits each read to most bytes.
type wire struct {
	net.Conn
	most, writes int
}

func (w *wire) Read(b []byte) (int, error)  { return w.Conn.Read(b[:min(len(b), w.most)]) }
func (w *wire) Write(b []byte) (int, error) { w.writes++; return w.Conn.Write(b) }

func pair(t *testing.T, most int) (client, server *Conn, out *wire) {
	cert, err := tls.LoadX509KeyPair(certstest.New(t).Issue("node", "localhost"))
	if err != nil {
		t.Fatal(err)
	}
	a, b := net.Pipe()
	t.Cleanup(func() { a.Close() })
	out = &wire{Conn: a, most: 1 << 20}
	return Client(out, &tls.Config{InsecureSkipVerify: true}), Server(&wire{Conn: b, most: most}, &tls.Config{Certificates: []tls.Certificate{cert}}), out
}

// However the socket's reads split the records, each write arrives completely without waiting for a later one.
func TestBytesArrive(t *testing.T) {
	for _, most := range []int{333, recordBytes + 24, 1 << 20} {
		client, server, _ := pair(t, most)
		for _, size := range []int{writeBytes + 1, 1, recordBytes, recordBytes + 1, 2 * recordBytes, 3*writeBytes - 1} {
			sent, got, done := make([]byte, size), make([]byte, size+100), make(chan int)
			rand.Read(sent)
			go func() { n, _ := client.Write(sent); done <- n }()
			if n, err := io.ReadAtLeast(server, got, size); err != nil || !bytes.Equal(got[:n], sent) || <-done != size {
				t.Fatalf("%d bytes by %d: %d came, %v", size, most, n, err)
			}
		}
		go client.Close()
		if _, err := server.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the end: %v", err)
		}
	}
}

func TestRecordsShareCalls(t *testing.T) {
	const records = 256
	client, server, out := pair(t, 1<<20)
	go func() { client.Write(make([]byte, records*recordBytes)); client.Close() }()
	reads := 0
	for b, err := make([]byte, readBytes), error(nil); err == nil; reads++ {
		_, err = server.Read(b)
	}
	if out.writes > records/8 || reads > records/2 {
		t.Errorf("%d writes and %d reads for %d records", out.writes, reads, records)
	}
}

func TestWhatWasHeldIsNotCounted(t *testing.T) {
	client, server, _ := pair(t, 1<<20)
	go func() { server.Handshake(); server.NetConn().Close() }()
	if n, err := client.Write(make([]byte, 3*recordBytes)); n != 0 || err == nil {
		t.Errorf("to a closed socket: %d, %v", n, err)
	}
}
