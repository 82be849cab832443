// Package sniff recognizes a client's protocol by its first bytes. If the client has connected to the wrong
// port, it explains that in the client's own protocol.
//
// [Detect] only recognizes, and [Read] applies it to a connection, so that a port that serves several protocols
// can choose a handler. A [Port] refuses the protocols that a listener does not serve.
package sniff
