// Package websocket carries AMQP and STOMP over WebSocket (RFC 6455). It wraps a socket or a TLS connection in a
// net.Conn whose bytes are the payload of messages. It implements both sides, for package server and for the Go client,
// and knows nothing about those protocols or TLS.
//
// # Invariants
//
//   - Messages are only pieces of one byte stream. Their boundaries mean nothing to Read, and Write chooses
//     them freely unless Conn.CarryFrames was called.
//   - Nothing is compressed, and no memory is allocated for a size that a peer merely declares.
//   - The caller controls all timeouts through the deadlines of the socket, during the handshake too.
//   - A request from a web page of another host is refused unless that origin is permitted. A browser would
//     otherwise give any page its user's access, in particular to this machine.
package websocket
