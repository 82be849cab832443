package sniff

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/iotest"
)

const (
	mqtt311 = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
	mqtt5   = "\x10\x0d\x00\x04MQTT\x05\x02\x00\x3c\x00\x00\x00"
)

func TestReadRecognizesProtocolsByteByByte(t *testing.T) {
	for hello, want := range map[string]Protocol{
		"AMQP\x03\x01\x00\x00":                 AMQP,
		"AMQP\x00\x01\x00\x00":                 AMQP,
		"AMQP\x00\x00\x09\x01":                 AMQP091,
		"AMQP\x01\x01\x08\x00":                 AMQP091,
		"AMQP\x00\x02\x00\x00":                 Unknown,
		mqtt311:                                MQTT,
		mqtt5:                                  MQTT,
		"\x10\x0e\x00\x06MQIsdp\x03":           MQTT,
		"\x10\x80\x80\x80\x01\x00\x04MQTT\x04": MQTT,
		"\x10\xff\xff\xff\xff\xff":             Unknown,
		"\x10\x00\x00\x00":                     Unknown,
		"CONNECT\naccept-version:1.2\n":        STOMP,
		"\x00\x00\x01\x52\x01ActiveMQ":         OpenWire,
		"STOMP\r\n":                            STOMP,
		"CONNECT example.org:443 HTTP/1.1":     HTTP,
		"GET / HTTP/1.1\r\n":                   HTTP,
		"\x16\x03\x01\x02\x00":                 TLS,
		"SSH-2.0-":                             Unknown,
		"\x00\x01":                             Unknown,
		"\x00\x00\x00\x11\x0a\x00":             Core,
		"\x00\x00\x00\x0e\x71\x00":             Core,
	} {
		got, first, err := Read(iotest.OneByteReader(strings.NewReader(hello)))
		if got != want || err != nil || !strings.HasPrefix(hello, string(first)) {
			t.Errorf("%q: %v after %q, %v; want %v", hello, got, first, err, want)
		}
	}
	if _, first, err := Read(strings.NewReader("AMQP")); !errors.Is(err, io.EOF) || string(first) != "AMQP" {
		t.Errorf("half a header: %q, %v", first, err)
	}
}

func FuzzDetect(f *testing.F) {
	f.Add([]byte(mqtt5))
	f.Add([]byte("CONNECT\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		whole, _ := Detect(b)
		for n := range len(b) + 1 {
			if p, certain := Detect(b[:n]); certain && p != whole || !certain && n >= 16 {
				t.Fatalf("%d bytes of %q: %v, certain %v; all of them: %v", n, b, p, certain, whole)
			}
		}
	})
}

// visit sends hello to a guarded connection, and returns the answer and what passed the guard.
func visit(t *testing.T, port *Port, hello string) (answer, passed string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	socket, err := l.Accept()
	_, sent := io.WriteString(client, hello)
	if err := errors.Join(err, sent, client.(*net.TCPConn).CloseWrite()); err != nil {
		t.Fatal(err)
	}
	in, _ := io.ReadAll(port.Guard(socket))
	_ = socket.Close()
	out, _ := io.ReadAll(client)
	return string(out), string(in)
}

func TestRefusalsAreInTheClientsProtocol(t *testing.T) {
	port := &Port{Logger: slog.New(slog.DiscardHandler)}
	const text = "this OncemQ port serves AMQP 1.0 (amqp://), not "
	for hello, want := range map[string]string{
		"AMQP\x00\x00\x09\x01": "AMQP\x03\x01\x00\x00",
		mqtt311:                "\x20\x02\x00\x01",
		mqtt5:                  "\x20\x3a\x00\x84\x37\x1f\x00\x34" + text + "MQTT",
		"\x16\x03\x01":         "\x15\x03\x03\x00\x02\x02\x28",
		"STOMP\n\n\x00": "ERROR\nmessage:" + strings.Replace(text, ":", `\c`, 1) + "STOMP\n" +
			"content-type:text/plain\ncontent-length:54\n\n" + text + "STOMP\n\x00",
	} {
		if answer, passed := visit(t, port, hello); answer != want || passed != "" {
			t.Errorf("%q was answered with %q, want %q; %q passed", hello, answer, want, passed)
		}
	}
}

func TestOwnAndUnknownProtocolsPassUnchanged(t *testing.T) {
	port := &Port{Logger: slog.New(slog.DiscardHandler)}
	for _, hello := range []string{"AMQP\x03\x01\x00\x00" + strings.Repeat("frames", 1000), "nonsense", "AMQ"} {
		if answer, passed := visit(t, port, hello); answer != "" || passed != hello {
			t.Errorf("%.20q was answered with %q, and %.20q passed", hello, answer, passed)
		}
	}
}

func TestEachProtocolIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	port := &Port{Logger: slog.New(slog.NewTextHandler(&log, nil))}
	for range 3 {
		visit(t, port, mqtt311)
		visit(t, port, "GET / HTTP/1.1\r\n\r\n")
	}
	text := log.String()
	if strings.Count(text, "\n") != 2 ||
		!strings.Contains(text, "protocol=MQTT") || !strings.Contains(text, "protocol=HTTP") {
		t.Errorf("the log has:\n%s", text)
	}
}
