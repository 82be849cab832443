package interop

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/test/harness/stomp"
	"github.com/oncemq/oncemq/test/harness/stompconn"
)

// stompLogin connects with TLS, and with a certificate for the user if that is not empty.
func (secured *securedNode) stompLogin(certified string, headers ...string) (*stompconn.Conn, error) {
	cfg := &tls.Config{RootCAs: x509.NewCertPool()}
	ca, err := os.ReadFile(secured.ca.File)
	cfg.RootCAs.AppendCertsFromPEM(ca)
	if err == nil && certified != "" {
		cfg.Certificates = make([]tls.Certificate, 1)
		cfg.Certificates[0], err = tls.LoadX509KeyPair(secured.ca.Issue(certified, certified))
	}
	var socket net.Conn
	if err == nil {
		socket, err = tls.Dial("tcp", secured.secure, cfg)
	}
	if err != nil {
		secured.t.Fatal(err)
	}
	secured.t.Cleanup(func() { _ = socket.Close() })
	return stompconn.Open(socket, headers...)
}

// ask sends a GET request with headers, and returns the response's status, subprotocol and body.
func ask(t *testing.T, url string, headers ...string) string {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	for i := 0; err == nil && i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	var response *http.Response
	if err == nil {
		response, err = http.DefaultClient.Do(r)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	var body []byte
	if response.StatusCode != http.StatusSwitchingProtocols {
		body, _ = io.ReadAll(response.Body) // a short body fails the caller's check
	}
	return fmt.Sprintf("%d %s %s", response.StatusCode, response.Header.Get("Sec-WebSocket-Protocol"), body)
}

func TestSTOMPClientsLogInOverTLSAndAreListed(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	for _, c := range []struct{ certified, login, passcode, want string }{
		{"", "alice", password, "<nil>"},
		{"alice", "", "", "<nil>"},
		{"", "alice", "wrong", "wrong user name or password"},
		{"", "", "", "log in with the headers login and passcode"},
	} {
		_, err := secured.stompLogin(c.certified, "login", c.login, "passcode", c.passcode)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
	token, err := os.ReadFile(secured.data + "/admin.token")
	for path, want := range map[string]string{
		"/api/v1/connections": `"protocol":"stomp"`, "/metrics": `protocol_connections{protocol="stomp"} 2`,
	} {
		got := ask(t, "http://"+secured.http+path, "Authorization", "Bearer "+strings.TrimSpace(string(token)))
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %s: %v\n%.2000s", path, want, err, got)
		}
	}
}

func TestWebSocketChoosesTheProtocolAndChecksTheOrigin(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	for _, c := range []struct{ offer, origin, want string }{
		{"v10.stomp, v12.stomp", "http://" + secured.ws, "101 v12.stomp "},
		{"amqp", "", "101 amqp "},
		{"", "", "101  "},
		{"mqtt", "", "400  one of these WebSocket subprotocols is required: amqp, v12.stomp"},
		{"v12.stomp", "https://shop.example.org", "403 "},
		{"", "https://shop.example.org", "403 "},
	} {
		got := ask(t, "http://"+secured.ws, "Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13",
			"Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ==", "Sec-WebSocket-Protocol", c.offer, "Origin", c.origin)
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestJavaScriptWorkerLogsInOverWebSocketWithTLS(t *testing.T) {
	t.Parallel()
	secured := startSecuredNode(t)
	conn, err := secured.stompLogin("alice")
	conn.Put("SEND", []byte("7"), "destination", "/queue/orders", "receipt", "r")
	if err == nil {
		_, err = conn.Next()
	}
	worker := stomp.Node(t, "../../../examples/javascript/worker.js", "wss://"+secured.wss)
	worker.Env = append(os.Environ(), "MQ_USER=alice", "MQ_PASSWORD="+password, "NODE_EXTRA_CA_CERTS="+secured.ca.File)
	out, _ := worker.StdoutPipe() // Start reports a lack of descriptors too
	worker.Stderr = worker.Stdout
	if err == nil {
		err = worker.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = worker.Process.Kill(), worker.Wait() }()
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "committed 7\n" {
		t.Errorf("the worker says %q, %v", line, err)
	}
}
