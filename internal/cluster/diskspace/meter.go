package diskspace

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/storage/datadir"
)

const (
	// RetryEvery is how often a write that found no space is tried again.
	RetryEvery = 250 * time.Millisecond
	// measureEvery is how often the disk is measured and the Watchdog is checked.
	measureEvery = time.Second
	// complainEvery is how often the same failure is logged.
	complainEvery = 10 * time.Second
)

// Config is everything that a Meter uses of its node.
type Config struct {
	// Dir is the data directory. Path names it in messages.
	Dir  *datadir.Dir
	Path string
	// ReserveBytes is the size of the reserve, and the scale of the levels. With NoReserve no file is created.
	ReserveBytes int64
	NoReserve    bool
	Logger       *slog.Logger
	// LogWaits reports that an append to the log is waiting for space.
	LogWaits func() bool
	// Changed is called with each new level, by Open and Run. The level starts as command.RoomOK.
	Changed func(command.Room)
	// Done is closed when the node ends.
	Done <-chan struct{}
}

// Status is the result of a measurement.
type Status struct {
	Level command.Room
	// Total, Free and Reserve are in bytes. Total and Free are 0 if the system does not report them.
	Total, Free, Reserve uint64
	// Held reports that the reserve file exists, and Waiting that a write is waiting for space.
	Held, Waiting bool
}

// Meter measures the free space. It holds a reserve file while there is enough, and releases it when the disk is full,
// so that operations that free space can still be written. One goroutine calls Run; any may call the other methods.
type Meter struct {
	config     Config
	reserve    *datadir.Reserve // nil if there is none
	level      command.Room
	complained time.Time

	waiting atomic.Int32  // writes of the state that are waiting for space
	kick    chan struct{} // capacity 1: measure now
	shown   atomic.Pointer[Status]
}

// Open measures the disk once, and holds or releases the reserve accordingly.
func Open(config Config) *Meter {
	m := &Meter{config: config, kick: make(chan struct{}, 1)}
	if total, _ := config.Dir.DiskBytes(); total > 0 && !config.NoReserve {
		m.reserve = config.Dir.Reserve(config.ReserveBytes)
	}
	m.measure()
	if m.reserve != nil && m.reserve.Held() {
		_ = m.reserve.Hold() // it may have another size; after a failure it is not held, and Run tries again
	}
	return m
}

// Status returns the latest measurement.
func (m *Meter) Status() Status { return *m.shown.Load() }

// Run measures until stop is closed, or until w finds a hung write. It reports which of the two happened.
func (m *Meter) Run(stop <-chan struct{}, w *Watchdog) (hung bool) {
	ticker := time.NewTicker(measureEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if w.hung() {
				return true
			}
		case <-m.kick:
		case <-stop:
			return false
		}
		m.measure()
	}
}

// Kick makes Run measure now.
func (m *Meter) Kick() {
	select {
	case m.kick <- struct{}{}:
	default:
	}
}

// Await delays a write of the state that found no space. It returns true when the write should be tried again, and
// false if the node ends.
func (m *Meter) Await(err error) (again bool) {
	if m.waiting.Add(1) == 1 {
		m.config.Logger.Error("this node's disk is full; flushing the state is waiting for free space",
			"event", "disk.full", "error", err)
	}
	defer m.waiting.Add(-1)
	m.Kick()
	timer := time.NewTimer(RetryEvery)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-m.config.Done:
		return false
	}
}

// measure measures the disk, and holds or releases the reserve.
func (m *Meter) measure() {
	total, free := m.config.Dir.DiskBytes()
	stuck := m.config.LogWaits() || m.waiting.Load() > 0
	left, size := int64(free), m.config.ReserveBytes
	if m.reserve != nil && !m.reserve.Held() {
		left -= size
	}
	before := m.level
	if m.level = levelOf(before, left, size, stuck); total == 0 && !stuck {
		m.level = command.RoomOK
	}
	if m.reserve != nil {
		var err error
		switch held := m.reserve.Held(); {
		case held && m.level == command.RoomFull:
			err = m.reserve.Release()
		case !held && m.level < command.RoomFull && left >= 0:
			err = m.reserve.Hold()
		}
		if err != nil && time.Since(m.complained) > complainEvery {
			m.complained = time.Now()
			m.config.Logger.Warn("cannot adjust the disk reserve", "event", "disk.full", "error", err)
		}
	}
	if m.level != before {
		m.announce(total, free)
	}
	m.shown.Store(&Status{
		Level: m.level, Total: total, Free: free, Reserve: uint64(size),
		Held: m.reserve != nil && m.reserve.Held(), Waiting: stuck,
	})
}

// announce logs a new level and reports it to the node.
func (m *Meter) announce(total, free uint64) {
	logger := m.config.Logger
	args := []any{"room", m.level.String(), "free", free, "of", total, "dir", m.config.Path}
	if m.level == command.RoomOK {
		logger.With("event", "disk.room").Info("this node's disk has free space again", args...)
	} else {
		logger.With("event", "disk.full").Warn("this node's disk is low on space; free some, or enlarge the disk",
			args...)
	}
	m.config.Changed(m.level)
}

// levelOf is the level of a disk: free bytes, where a reserve that isn't held counts as taken, beside the reserve's
// size; before is the level so far, which is left only with some more room, and stuck says that a write waits for room.
func levelOf(before command.Room, free, reserve int64, stuck bool) command.Room {
	full, low := reserve/2, 2*reserve
	if before == command.RoomFull {
		full = reserve
	}
	if before >= command.RoomLow {
		low = 5 * reserve / 2
	}
	switch {
	case stuck || free < full:
		return command.RoomFull
	case free < low:
		return command.RoomLow
	}
	return command.RoomOK
}
