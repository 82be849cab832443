// Package frontend is the adapter between STOMP and package gateway. It does no I/O and reads no clock.
//
// # Receipts and errors
//
// Every frame becomes a request, and requests are answered in order. A RECEIPT therefore means that its frame and all
// earlier ones have taken effect. The first request that fails gets an ERROR frame instead. That ends the connection,
// as STOMP demands, so later frames get no answer, whether or not they were carried out.
//
// # Outcomes
//
// A client can ask for a transaction token in its CONNECT frame, and name each transaction "token/n". A SEND to
// $oncemq.outcome on any node then gets the outcome in its RECEIPT. The client cannot choose the whole name, because
// the state could not tell a name that never arrived from one that it has forgotten, or lost in a restore (C5).
package frontend
