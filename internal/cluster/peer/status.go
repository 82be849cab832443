package peer

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"time"
)

// While a cluster forms, its nodes ask each other for their status. They connect as for a join, and send one request
// of another kind. The request and its answer are opaque here.

// StatusServer is a Joiner that also answers status requests.
type StatusServer interface {
	// Status answers a request from a node that has not been authenticated. The text of an error is sent to it.
	Status(ctx context.Context, state tls.ConnectionState, request []byte) ([]byte, error)
}

// serveStatus answers one status request.
func (n *Network) serveStatus(ctx context.Context, v incoming, request []byte) error {
	server, ok := n.config.Joiner.(StatusServer)
	if !ok {
		return writeFrame(v.conn, frameRefusal, []byte("this node doesn't answer status requests"))
	}
	answer, err := server.Status(ctx, v.state, request)
	if err != nil {
		return writeFrame(v.conn, frameRefusal, fmt.Appendf(nil, "%.500s", err))
	}
	return writeFrame(v.conn, frameStatus, answer)
}

// StatusRefusal is the text with which a node has refused a status request.
type StatusRefusal string

// Error implements error.
func (r StatusRefusal) Error() string { return string(r) }

// AskStatus sends a status request to address, and returns the answer. request builds it once TLS is established. The
// state is also returned with an error, if the handshake has succeeded.
func AskStatus(ctx context.Context, address string, secure *tls.Config, request func(tls.ConnectionState) []byte) (
	answer []byte, state tls.ConnectionState, err error,
) {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, state, err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	secured := tls.Client(conn, secure)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, state, err
	}
	state = secured.ConnectionState()
	if err := writeFrame(secured, frameAskStatus, request(state)); err != nil {
		return nil, state, err
	}
	kind, body, _, err := readFrame(bufio.NewReaderSize(secured, maxHelloBytes), nil, maxAdmitted)
	switch {
	case err != nil:
		return nil, state, err
	case kind != frameStatus:
		return nil, state, StatusRefusal(fmt.Sprintf("%.500s", body))
	}
	return body, state, nil
}
