package nowait

import (
	"bytes"
	"crypto/rand"
	"io"
	"net"
	"testing"
)

func TestBytesKeepTheirOrderWhenTheSocketFills(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }()
	socket, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	other, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Close() }()

	c, sent := Wrap(socket), []byte(nil)
	next := func() []byte {
		b := make([]byte, 100_003)
		_, _ = rand.Read(b)
		sent = append(sent, b...)
		return b
	}
	for c.Hurry(c, next()) { // the other side is not reading yet, so a blocking write would hang
		if len(sent) > 1<<28 {
			t.Fatal("the socket never fills")
		}
	}
	if c.Hurry(c, next()) {
		t.Error("bytes have overtaken those that are kept")
	}
	received := make(chan []byte)
	go func() { b, _ := io.ReadAll(other); received <- b }()
	if _, err := c.Write(next()); err != nil {
		t.Fatal(err)
	}
	c.Hurry(c, next())
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	_ = c.Close()
	if got := <-received; !bytes.Equal(got, sent) {
		t.Errorf("received %d bytes that differ from the %d that were sent", len(got), len(sent))
	}
}
