package frontend

// Census counts what the connections of a node have now, and what they have had.
type Census struct {
	Sessions, Senders, Receivers, Transactions int64
	// Received and Rejected count messages, Starved how often a sender began to wait for credit.
	Received, Rejected, Starved int64
}

func (c *Census) fields() [censusFields]*int64 {
	return [...]*int64{&c.Sessions, &c.Senders, &c.Receivers, &c.Transactions, &c.Received, &c.Rejected, &c.Starved}
}

const censusFields = 7

// Census may be a turn of each connection old.
func (n *Node) Census() (c Census) {
	for i, field := range c.fields() {
		*field = n.census[i].Load()
	}
	return c
}

// count brings this connection's part of the node's Census up to date: once a turn, not for each message.
func (c *Conn) count() {
	x := &c.census
	x.Sessions, x.Senders, x.Receivers, x.Transactions = int64(len(c.sessions)), int64(len(c.producers)), int64(len(c.consumers)), int64(len(c.txs))
	if c.phase == phaseOver {
		x.Sessions, x.Senders, x.Receivers, x.Transactions = 0, 0, 0, 0
	}
	for i, field := range x.fields() {
		if *field != c.counted[i] {
			c.node.census[i].Add(*field - c.counted[i])
			c.counted[i] = *field
		}
	}
}
