package gatewaytest

import (
	"errors"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// Driver connects a protocol to the suite.
type Driver struct {
	// Adapter creates the broker's side of a connection whose user has logged in.
	Adapter gateway.Adapter
	// Protocol is what connections tell the state. It can be left out unless the state treats it specially.
	Protocol command.Protocol
	// Dial opens a connection for a new client with a unique name.
	Dial func(w *Wire, name string) (Client, error)
	// DialWithoutResume is set if the clients of Dial keep their deliveries through a failover. Its clients do not.
	DialWithoutResume func(w *Wire, name string) (Client, error)
	// RedeliversInClient means that a rollback leaves messages with the client, which delivers them again by itself once
	// it has learned of that.
	RedeliversInClient bool
	// Unsupported names the cases that the protocol cannot express, with the reason. They are skipped.
	Unsupported map[string]string
}

// The errors of a Client. Any other error fails the case.
var (
	// ErrNoAnswer means that the broker came to rest without answering, or without giving the credit for a send.
	ErrNoAnswer = errors.New("no answer")
	// ErrClosed means that the broker has closed the connection.
	ErrClosed = errors.New("the connection is closed")
	// ErrDenied means that the user lacks a permission.
	ErrDenied = errors.New("permission denied")
	// ErrLimit means that a size, a count or the cluster's capacity was exceeded.
	ErrLimit = errors.New("limit exceeded")
	// ErrRolledBack means that a commit or a prepare failed.
	ErrRolledBack = errors.New("rolled back")
)

// Client is one connection with one session. Each method exchanges bytes over its Wire until nothing moves, and then
// returns what the broker has answered. Addresses are queues, which are created on first use.
type Client interface {
	// Send sends a text message, within the transaction if one is open.
	Send(queue, text string) error
	// Consume starts a consumer with credit for n messages.
	Consume(queue string, n int) error
	// Drain asks the latest consumer for up to n messages that are available now, and waits for the end of that.
	Drain(n int) error
	// Browse returns the texts in a queue.
	Browse(queue string) ([]string, error)
	// Received returns the messages that consumers have got since the last call.
	Received() []Message
	// Settle gives the outcome for a message, within the transaction if one is open. The outcome is Accepted, Released,
	// or Modified for a failed attempt.
	Settle(m Message, outcome command.DeliveryOutcome) error

	// Begin opens a transaction, which Commit, Rollback or Prepare ends.
	Begin() error
	Commit() error
	Rollback() error
	Prepare(xid string) error
	// Resolve commits or rolls back a prepared transaction.
	Resolve(xid string, commit bool) error

	// Reconnect opens the same client's next connection, as after a failover. The old one is left as it is.
	Reconnect(w *Wire) (Client, error)
	// LastOutcome asks for the final outcome of the client's last transaction, which may be from an earlier connection.
	LastOutcome() (command.TxOutcome, error)
	// Err reads what has arrived, and returns ErrClosed if the broker has closed the connection.
	Err() error
	// Close closes the connection cleanly.
	Close() error
}

// Message is a message that a Client has received.
type Message struct {
	Text string
	// Redelivered is set if the broker reports an earlier failed delivery.
	Redelivered bool
	// Handle is the driver's own.
	Handle any
}
