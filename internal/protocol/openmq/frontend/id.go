package frontend

import "encoding/binary"

// An ID is a positive 64-bit number. From the top it has the connection's attempt, a slot and a number. Sessions,
// producers and consumers use the last two as one counter. The attempt wraps only after more reconnects than the client
// can make in the 24 hours for which outcomes are kept.
const (
	attemptBits = 15
	slotBits    = 10
	numberBits  = 38

	// xaSlot marks the IDs of XA transactions. The slots below it are for local ones.
	xaSlot    = 1<<slotBits - 1
	maxNumber = 1<<numberBits - 1
)

// idBase returns the bits that all IDs of this connection share.
func (c *conn) idBase() int64 {
	return int64(c.hello.attempt&(1<<attemptBits-1)) << (slotBits + numberBits)
}

// isOurs reports whether an ID was given out on this connection, and not on an earlier one of the client.
func (c *conn) isOurs(id int64) bool {
	return id > 0 && id>>(slotBits+numberBits) == c.idBase()>>(slotBits+numberBits)
}

func (c *conn) txID(slot int, number uint64) int64 {
	return c.idBase() | int64(slot)<<numberBits | int64(number&maxNumber)
}

// xaID returns the ID of the connection's n-th XA transaction.
func (c *conn) xaID(n uint64) int64 { return c.txID(xaSlot, n) }

func slotOf(tx int64) int      { return int(tx >> numberBits & xaSlot) }
func numberOf(tx int64) uint64 { return uint64(tx & maxNumber) }
func isXA(tx int64) bool       { return tx > 0 && slotOf(tx) == xaSlot }

// nonceOf returns the nonce of the session in the state that records a transaction's outcome. Any node can derive it.
func (c *conn) nonceOf(tx int64) (nonce [16]byte) {
	binary.BigEndian.PutUint64(nonce[:], uint64(c.hello.instance))
	binary.BigEndian.PutUint64(nonce[8:], uint64(tx>>numberBits))
	return nonce
}
