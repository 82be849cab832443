// Package sniff recognizes a client's protocol by its first bytes, and tells a client that has come to the wrong port
// so in that protocol.
//
// [Detect] is the recognition alone, and [Read] applies it to a connection: a port that serves several protocols can
// choose a handler with them. A [Port] refuses the protocols that a listener does not serve.
package sniff
