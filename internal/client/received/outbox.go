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

// ForOutbox returns how a message with that duplicate ID is added to an outbox for the address. The ID is empty if it
// needs a new one: a received ID is used up if an inbox has recorded it, or if the message goes back.
//
// content is called only for a received ID that is not used up. The caller must then check the rivals of row, and
// forget row unless it is inserted. Otherwise row is nil. The error is that of content, or ErrLoosePart.
func ForOutbox(id, address string, content func() ([]byte, error)) (onward Onward, row *Row, err error) {
	from := OriginOf(id)
	u := from.Uses
	if u == nil {
		return Onward{ID: id}, nil, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.working != "" || len(u.recorded) > 0 || from.Is(address) {
		return Onward{}, nil, nil
	}
	encoded, err := content()
	if err != nil {
		return Onward{}, nil, err
	}
	row = &Row{uses: u, address: NameOf(address), content: sha256.Sum256(encoded)}
	if sent := u.sent[row.address]; len(sent) > 0 && sent[0] != row.content {
		return Onward{}, nil, ErrLoosePart
	}
	u.rows = append(u.rows, row)
	return u.part(id, address, 0), row, nil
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
