// Package engine implements the AMQP 1.0 connection, session and link protocol as a state machine: bytes and
// calls go in, and events and bytes come out. The broker's frontend and the Go client use the same code, each
// for its own end.
//
// The engine does no I/O, reads no clock, starts no goroutine and takes no lock. One goroutine owns a [Conn]
// with all its sessions, links and deliveries. The engine knows nothing about queues or the contents of
// messages. Numbers such as 2.6.13 in its comments are sections of the AMQP 1.0 specification.
//
// # Driving a connection
//
//	n, err := conn.Input(buf, now)             // pass in received bytes, and keep buf[n:]
//	for ev, ok := conn.Next(); ok; ev, ok = conn.Next() { … }
//	spare = write(conn.TakeOutput(spare, now)) // repeat until it returns nothing
//	deadline := conn.Tick(now)                 // call again at deadline
//
// Input turns frames into events, in order, including those that precede an error. Operations such as Begin,
// Attach, Send and Dispose only queue output, which TakeOutput returns.
//
// # Rules
//
//   - The caller answers whatever the peer initiates. It answers SessionBegun with Session.Begin, LinkAttached
//     with Link.Accept or Link.Refuse, LinkDetached with Link.Detach, SessionEnded with Session.End, and Closed
//     with Conn.Close. The engine itself only handles protocol violations, echo requests, heartbeats and the
//     session window.
//   - SessionEnded implies the end of the session's links, and Closed the end of all sessions. There are no
//     separate events for those.
//   - A server stops consuming input after the peer's Open until it has sent its own, and while
//     Config.MaxBacklog bytes of output are waiting. See [Conn.InputPaused].
//   - Outgoing deliveries wait in their session's queue. TakeOutput and Flush encode them, as far as the peer's
//     window, the link's credit and Config.OutputLimit allow. A delivery can be withdrawn unnoticed until its
//     first frame is encoded. Once TakeOutput has returned that frame, [Delivery.Written] is true.
//   - An unsettled delivery stays in its session's table until either end settles it, its link is closed, or
//     its session ends. It survives a detach that does not close the link, so dispositions still apply to it.
//   - Input never panics, and never loops over a count or range just because the peer claims it. Each [Error]
//     states whether it ends a link, a session or the connection.
//
// # Ownership
//
// Unless a field is documented otherwise, slices in events alias Input's buffer and are valid until the next
// Input. The caller may keep the performatives Open, Begin and Attach, and a Delivery's Tag. Slices passed to
// operations are copied, except for the pieces of a payload (see [Transfer]).
package engine
