package demo

import (
	"errors"
	"sync"
	"time"
)

// The faults that the live page offers.
const (
	faultKill    = "kill"
	faultFreeze  = "freeze"
	faultIsolate = "isolate"
)

// faultRequest is a fault that a visitor of the live page has asked for.
type faultRequest struct {
	Fault string `json:"fault"`
	Node  int    `json:"node"`
}

var (
	errBusy = errors.New("another fault is already waiting; the demo breaks one node at a time")
	errOver = errors.New("the demo no longer takes orders")
)

// controls is what the live page can change about a run. It is safe for concurrent use.
type controls struct {
	// changed has a value if the settings may have changed since it was last read.
	changed chan struct{}

	mu sync.Mutex
	settings
}

// settings is the state of the controls.
type settings struct {
	// running is true while orders are produced, which ends at deadline.
	running  bool
	deadline time.Time
	// extended is the time that visitors have added.
	extended time.Duration
	// automatic is true while the seed's events happen.
	automatic bool
	// waiting is the fault that comes next, or the zero value.
	waiting faultRequest
}

func (c *controls) get() settings {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings
}

// set changes the settings on behalf of the demo itself.
func (c *controls) set(change func(*settings)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.settings)
}

// request changes the settings on behalf of a visitor.
func (c *controls) request(change func(*settings) error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.running {
		return errOver
	}
	select {
	case c.changed <- struct{}{}:
	default:
	}
	return change(&c.settings)
}
