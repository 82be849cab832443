package received

import (
	"crypto/sha256"
	"slices"
	"sync/atomic"
)

// Row is a row of an outbox that has a received ID. Its transaction may have been rolled back.
type Row struct {
	// Stored is what the outbox needs to find that out. It must not refer to the message.
	Stored atomic.Value

	uses    *Uses
	address string
	content digest
}

// AddToOutbox is Send for a message with that duplicate ID that is added to an outbox for the address. row is nil if
// the message needs a new ID, or may share its ID. Otherwise the caller must check the rivals of row, and forget row
// unless it is inserted.
func (u *Uses) AddToOutbox(id, address string, content []byte) (onward Onward, row *Row, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	row = &Row{uses: u, address: NameOf(address), content: sha256.Sum256(content)}
	onward, err = u.decide(Sending{ID: id, To: address, Outbox: true, Loose: u.sentOther(row.address, 0, row.content)})
	if onward.ID == "" {
		return onward, nil, err
	}
	u.rows = append(u.rows, row)
	return onward, row, nil
}

// Rivals returns the rows with the same ID and address, and other content.
func (r *Row) Rivals() []*Row {
	r.uses.mu.Lock()
	defer r.uses.mu.Unlock()
	return r.uses.rivals(r.address, r.content)
}

// rivals is called with mu held.
func (u *Uses) rivals(address string, content digest) (rows []*Row) {
	for _, row := range u.rows {
		if row.address == address && row.content != content {
			rows = append(rows, row)
		}
	}
	return rows
}

// Forget notes that the row will never be committed. r may be nil.
func (r *Row) Forget() {
	if r == nil {
		return
	}
	r.uses.mu.Lock()
	defer r.uses.mu.Unlock()
	r.uses.rows = slices.DeleteFunc(r.uses.rows, func(other *Row) bool { return other == r })
}
