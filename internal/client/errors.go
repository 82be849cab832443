package client

import "errors"

// The errors with which operations end, besides *amqp.Error. The root package exports and documents most of
// them.
var (
	ErrExpired        = errors.New("oncemq: expired: the broker no longer keeps this session or outcome")
	ErrDeliveryLost   = errors.New("oncemq: delivery lost: its message went back to the queue")
	ErrTxDone         = errors.New("oncemq: the transaction has ended: begin a new one")
	ErrClosed         = errors.New("oncemq: closed")
	ErrBrowsed        = errors.New("oncemq: a browser is read-only: its deliveries can't be settled")
	ErrNoMessage      = errors.New("oncemq: no message is available")
	ErrHeld           = errors.New("oncemq: the receiver has 10,000 deliveries that are not settled: settle some")
	ErrSettled        = errors.New("oncemq: the delivery is already settled")
	ErrTooManyUnknown = errors.New("oncemq: the session has 1,000 transactions of unknown outcome: resolve them with Client.Outcome or open a new session")
	ErrForeign        = errors.New("oncemq: the sender, delivery or receipt belongs to another session")
	ErrSilent         = errors.New("oncemq: the node stopped responding while a reply was pending")
	ErrNotOncemq      = errors.New("oncemq: the broker doesn't offer oncemq:session-1: this client needs an OncemQ node")
	ErrNoAddress      = errors.New("oncemq: no address to connect to")
	ErrBadReply       = errors.New("oncemq: the broker sent a reply that can't be read")
)
