package storage

import "errors"

// Loss says what of a directory can't be used (C14). A directory that is marked with it is of a node that recovers: it
// doesn't vote and doesn't serve, whatever the files look like, until a new generation stands in the place of what was
// damaged: of another node's making, or mended (package repair). The mark is in the stamp, what is found later is
// added, and the one write that switches to the new generation takes it away.
type Loss uint8

const (
	// LostState: the state can't be used. Where the log is whole, a checkpoint of any node will do whose entry the log
	// has.
	LostState Loss = 1 << iota
	// LostPromise: what the node promised may be gone, entries that it acknowledged or its vote. Only a leader can say
	// what they were at most.
	LostPromise
	// LostLog: a part of the log can't be read. What of it is lost is found anew at each start (package repair): where
	// that lies in the middle, no promise is, and the others needn't have a leader to help; otherwise LostPromise is
	// added.
	LostLog
)

// damageError is damage of a part of the directory that is known.
type damageError struct {
	damage Loss
	err    error
}

func (e *damageError) Error() string { return e.err.Error() }
func (e *damageError) Unwrap() error { return e.err }

// Damaged says which part an error is about, if it is about damage. An ErrCorrupt whose cause is only [Unreadable]
// becomes ErrUnreadable.
func Damaged(d Loss, err error) error {
	if err == nil || !errors.Is(err, ErrCorrupt) {
		return err
	}
	if unreadable := Unreadable(err); unreadable != nil {
		return unreadable
	}
	return &damageError{d, err}
}

// LossOf says what an error of the storage packages means for the directory: 0 where it isn't about damage, and
// LostPromise where nothing better is known.
func LossOf(err error) Loss {
	var e *damageError
	switch {
	case !errors.Is(err, ErrCorrupt):
		return 0
	case errors.As(err, &e):
		return e.damage
	}
	return LostPromise
}
