// Package oncemq is the Go client for the OncemQ broker. It provides sessions, senders, receivers, and transactions
// whose outcome can be determined after any failure.
//
// A [Client] is connected to one node of the cluster at a time, and fails over to another when that node crashes or
// stops responding. Sessions, senders, receivers and an open [Tx] survive a failover: the client reattaches its links,
// keeps its unsettled deliveries, and replays an open transaction under the same [TxID]. It also repeats a commit that
// was in flight, which is safe because commits are idempotent. Commit therefore returns nil (committed) or
// [ErrRolledBack]. It returns [ErrOutcomeUnknown] only if no node with a quorum was reachable before the context ended.
//
//	c, err := oncemq.Dial(ctx, "amqp://mq1:5672,mq2:5672,mq3:5672", nil)
//	s, err := c.OpenSession(ctx, nil)
//	in, err := s.NewReceiver(ctx, "orders", nil)
//	d, err := in.Receive(ctx)
//	err = s.InTx(ctx, func(tx *oncemq.Tx) error {
//		if err := tx.Accept(d); err != nil {
//			return err
//		}
//		return tx.SendTo(ctx, "receipts", oncemq.NewMessage([]byte("done")))
//	})
//
// # Contexts
//
// Every call returns when its context ends. If the context has no deadline, a commit, send or settlement waits at most
// 30 s; Receive waits without a limit.
//
// Ending a context cancels the wait, not the operation. Each method documents what may still happen afterwards. A
// commit that was sent and then times out is never reported as rolled back.
//
// # Concurrency
//
// A Client is safe for concurrent use. Use a Session, with its senders, receivers and transactions, from one goroutine
// at a time; its operations take effect in order. [Sender.SendAsync] and [Receipt.Wait] may be called from any
// goroutine.
//
// # Where to start
//
//   - [Client.Send] sends one message, and [Tx.SendTo] does so in a transaction.
//   - [Consume] and [Reply] run a pool of workers that process each message, or answer each request, in a transaction.
//     [Requester] sends requests and waits for their replies.
//   - A [Receiver] reads from a queue or from a [Subscription] to a topic. [ReceiverOptions] adds a selector, browsing
//     or a temporary queue.
//   - [Message] has fields for priority, expiry and delayed delivery.
//   - [Tx.Prepare] and [Client.CommitPrepared] implement two-phase commit.
//   - Package oncesql keeps messages consistent with a SQL database. Package oncetest runs brokers inside a test.
//
// The package depends on third-party libraries only for SCRAM and WebSocket.
package oncemq
