package storage

import "errors"

// Loss is a set of flags that tell which data of a corrupt directory is unusable. The flags are stored in the
// directory's identity file, and later findings are added to them.
//
// While any flag is set, the node is in recovery: it neither votes nor serves, even if its files look intact.
// Only the write that switches to a new generation of log and state clears the flags. That generation comes
// from another node's checkpoint or from package repair (C14).
type Loss uint8

const (
	// LostState means that the state is unusable. If the log is intact, a checkpoint from any node can replace
	// the state, provided that the log contains the checkpoint's last entry.
	LostState Loss = 1 << iota
	// LostPromise means that the node may have lost its vote or entries that it acknowledged. Other nodes rely
	// on both, and only a leader can give an upper bound for them.
	LostPromise
	// LostLog means that part of the log is unreadable. Package repair determines which part at each start. A
	// gap in the middle of the log can be filled from any node, even without a leader. Otherwise LostPromise is
	// set too.
	LostLog
)

// lossError is an ErrCorrupt for which the affected data is known.
type lossError struct {
	loss Loss
	err  error
}

func (e *lossError) Error() string { return e.err.Error() }
func (e *lossError) Unwrap() error { return e.err }

// WithLoss attaches loss to an ErrCorrupt, for [LossOf] to find. It returns other errors unchanged. An
// ErrCorrupt whose cause is only [Unreadable] becomes ErrUnreadable.
func WithLoss(loss Loss, err error) error {
	if err == nil || !errors.Is(err, ErrCorrupt) {
		return err
	}
	if unreadable := Unreadable(err); unreadable != nil {
		return unreadable
	}
	return &lossError{loss, err}
}

// LossOf returns the data that a storage error shows to be unusable, or 0 if err is not ErrCorrupt. If err does
// not specify the data, LossOf assumes the worst case, LostPromise.
func LossOf(err error) Loss {
	var e *lossError
	switch {
	case !errors.Is(err, ErrCorrupt):
		return 0
	case errors.As(err, &e):
		return e.loss
	}
	return LostPromise
}
