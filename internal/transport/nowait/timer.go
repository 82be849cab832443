package nowait

import "time"

// Timer calls a function when its time has come. One goroutine at a time may use it.
type Timer interface {
	// Set replaces the time of the next call. A call for the earlier time may still happen.
	Set(after time.Duration)
	// Close frees the timer. It does not wait for a call that has begun.
	Close()
}

// RuntimeTimer returns a Timer of Go's runtime, which is not set yet. An idle process fires it up to 1 ms late.
func RuntimeTimer(fire func()) Timer {
	t := time.AfterFunc(time.Hour, fire)
	t.Stop()
	return runtimeTimer{t}
}

type runtimeTimer struct{ timer *time.Timer }

func (t runtimeTimer) Set(after time.Duration) { t.timer.Reset(after) }
func (t runtimeTimer) Close()                  { t.timer.Stop() }
