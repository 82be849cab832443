package frontend

// calls counts commits or rollbacks, to learn whether the client reads its answers. A JMS session awaits one at most.
// The zero value has none.
type calls struct {
	count    int
	sessions map[*session]bool
}

// add counts the call that ends a transaction. It reports whether the client must have read the answer to one of the
// earlier calls.
func (l *calls) add(x *transaction) (answered bool) {
	l.count++
	if l.count > x.c.maxAwaited() || l.sessions[x.session] {
		return true
	}
	if l.sessions == nil {
		l.sessions = make(map[*session]bool)
	}
	// The connection's own session acknowledges for several others.
	l.sessions[x.session] = x.session != nil && x.session.id != connectionSession
	return false
}

// maxAwaited returns how many commits and rollbacks the client can wait for at once.
func (c *conn) maxAwaited() int { return max(1, c.sessions.peak) }
