// Package protocol defines what a wire protocol provides to the server, and the login service that it gets in return.
//
// A connection passes through three stages. The server recognises the protocol by the first bytes. The protocol's
// [Handshake] then authenticates the client through a [Login]. Finally its gateway.Codec serves the connection. The
// server does all I/O in each stage.
package protocol
