package gateway

import "time"

// This file decides what counts as a client's silence. Each protocol has its own limit on silence and its own way to
// end the connection, so the adapter's Tick compares SilentSince with that limit.

// SilentSince returns when the client's silence began. That is the latest of its last input, the last sign of life that
// the host has seen, and the last time at which the client waited for this node.
func (c *Conn) SilentSince() time.Time { return latest(c.timers.heard, c.timers.alive) }

// Paused reports whether the gateway keeps the host from reading the socket, because of the log's backlog or a lack of
// memory.
func (c *Conn) Paused() bool { return c.in.busy() || c.memory.paused }

// excuseSilence restarts the client's silence if this node is not reading for a reason of its own. A client that leaves
// too much output unread has no such excuse: it would not be read in any case, and reading is a sign of life. Nor has
// one whose heartbeats the host would see.
func (c *Conn) excuseSilence() {
	if c.timers.audible && c.phase == phaseOpen {
		return
	}
	if c.Paused() || c.closeWait.active() || (c.codec.Held() && !c.codec.OutputFull()) {
		c.timers.heard = c.now
	}
}

// NoteInput reports that bytes arrived at the given time, although Input may not have seen them yet.
func (e *Endpoint) NoteInput(at time.Time) { e.c.timers.heard = latest(e.c.timers.heard, at) }

// NoteAlive reports a sign of life at the given time that is not input: the client has read from a full socket.
func (e *Endpoint) NoteAlive(at time.Time) { e.c.timers.alive = latest(e.c.timers.alive, at) }

// NoteAudible reports whether the socket has space for more input, so that the host would call NoteInput for a
// heartbeat that it does not read.
func (e *Endpoint) NoteAudible(audible bool) { e.c.timers.audible = audible }

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
