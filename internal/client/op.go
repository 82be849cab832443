package client

// Op is an asynchronous operation, which ends exactly once. Its end is reported by the event Finished.
type Op struct {
	// Data is for the code that drives the Client, for example to hold a channel to close.
	Data any

	done bool
	err  error
	then func() // if set, called instead of emitting Finished
}

// Done reports whether the operation has ended.
func (o *Op) Done() bool { return o.done }

// Err returns the error with which the operation ended, or nil.
func (o *Op) Err() error { return o.err }

// whenDone arranges for f to be called when the operation ends, or calls it now if it already has. f replaces
// any earlier callback, and the event Finished.
func (o *Op) whenDone(f func()) {
	o.then = f
	if o.done {
		f()
	}
}

// finish ends o with err, unless it has already ended.
func (c *Client) finish(o *Op, err error) {
	if o.done {
		return
	}
	o.done, o.err = true, err
	if o.then != nil {
		o.then()
		return
	}
	c.emit(Event{Kind: Finished, Op: o})
}
