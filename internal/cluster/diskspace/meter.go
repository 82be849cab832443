package diskspace

import (
	"log/slog"
	"math"
	"sync"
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
	// logRepeatEvery is how often the same failure is logged.
	logRepeatEvery = 10 * time.Second
	// The start reserve is the headroom divided by startReserveShare. It lets a node start on a full disk,
	// which needs space for Pebble's manifest and a few small files.
	startReserveShare = 48
	minStartReserve   = 64 << 10
)

// Config is everything that a Meter uses of its node.
type Config struct {
	// Dir is the data directory. Path names it in messages.
	Dir  *datadir.Dir
	Path string
	// Plan gives the levels, the floors and the size of the reserve. With NoReserve, no reserve file is
	// created.
	Plan      Plan
	NoReserve bool
	Logger    *slog.Logger
	// LogWaits reports that an append to the log is waiting for space.
	LogWaits func() bool
	// Changed is called with each new level, on the goroutine that measures. The level starts as command.CapacityOK.
	Changed func(command.Capacity)
	// Done is closed when the node ends.
	Done <-chan struct{}
	// Now reads the clock that spaces out retries and log messages. The default is time.Now.
	Now func() time.Time
}

// Status is the result of a measurement.
type Status struct {
	Level command.Capacity
	// Total, Free and Reserve are in bytes. Total and Free are 0 if the system does not report them.
	Total, Free, Reserve uint64
	// Held reports that the reserve file exists, and Waiting that a write is waiting for space.
	Held, Waiting bool
	// Tight reports that history must make room. It comes before the level low.
	Tight bool
	// CopyLimit is as in command.NodeRoom.
	CopyLimit uint64
}

// Meter measures the free space, and divides it according to its [Plan]. It keeps a reserve file while there is
// enough space, and releases it when the disk is full. One goroutine calls Run, and any may call the other
// methods.
type Meter struct {
	config Config

	mu sync.Mutex
	// The reserves are nil if there are none. mu guards them, and the fields below them.
	reserve, startReserve, checkpointReserve *datadir.Reserve

	started          bool
	fetching         bool // a fetch has the space of checkpointReserve
	level            command.Capacity
	loggedAt, holdAt time.Time
	copyLimit        uint64

	copied  atomic.Uint64 // see SetCopied
	waiting atomic.Int32  // writes of the state that are waiting for space
	lent    atomic.Bool   // the log's next segment may use space below the log's floor
	kick    chan struct{} // capacity 1: measure now
	status  atomic.Pointer[Status]
}

// Open measures the disk once. If it is full, the reserve and the start reserve are released, so that the node can
// open its files. Call [Meter.Started] after that.
func Open(config Config) *Meter {
	if config.Now == nil {
		config.Now = time.Now
	}
	m := &Meter{config: config, kick: make(chan struct{}, 1)}
	if config.Plan.Disk > 0 && !config.NoReserve {
		m.reserve, m.startReserve = config.Dir.Reserve(datadir.ReserveFile), config.Dir.Reserve(datadir.StartReserveFile)
		m.checkpointReserve = config.Dir.Reserve(datadir.CheckpointReserveFile)
		if m.reserve.Held() {
			m.logFailure(m.reserve.Hold(config.Plan.Reserve)) // the file may be smaller than the current plan requires
		}
	}
	m.Available()
	if m.startReserve != nil && m.level == command.CapacityFull {
		m.logFailure(m.startReserve.Release())
	}
	return m
}

// Started sets space aside for the next start and for a checkpoint, or as much of it as is available.
func (m *Meter) Started() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = true
	m.holdStartReserve()
	m.holdCheckpointReserve()
}

func (m *Meter) holdStartReserve() {
	if m.startReserve == nil || !m.started {
		return
	}
	size := max(minStartReserve, min(m.config.Plan.Headroom, maxHeadroom)/startReserveShare)
	for size >= minStartReserve && m.startReserve.Hold(size) != nil {
		size /= 2
	}
}

// CompactionFloor is the free space, in bytes, that a compaction leaves for flushes and the log.
func (m *Meter) CompactionFloor() int64 { return m.config.Plan.compactionFloor() }

// SmallState is the size, in bytes, of the largest checkpoint that is expected to fit on a full disk like this one.
func (m *Meter) SmallState() int64 { return m.config.Plan.Headroom / smallStateShare }

// Spare returns how many bytes workers may still send to a full cluster, as of the latest measurement. It can be
// negative.
func (m *Meter) Spare() int64 {
	status := m.status.Load()
	if status.Total == 0 {
		return math.MaxInt64
	}
	spare := int64(status.Free) - m.config.Plan.workerFloor()
	if status.Held {
		spare += m.config.Plan.Reserve
	}
	return spare
}

// NewSegmentLimit measures the disk, and returns how many bytes a new log segment may take.
func (m *Meter) NewSegmentLimit() int64 {
	available := m.Available()
	allowance := available - m.config.Plan.logFloor()
	if m.lent.Swap(false) {
		return max(allowance, available/4)
	}
	return allowance
}

// LogSpace measures the disk, and returns how many bytes are free above the log's floor. It can be negative.
func (m *Meter) LogSpace() int64 { return m.Available() - m.config.Plan.logFloor() }

// Lend lets the log's next segment take a quarter of the free space, even below the log's floor. Call it when the log
// is waiting and the state has just been flushed: the floor is there for flushes, and a purge has to be written first.
func (m *Meter) Lend() { m.lent.Store(true) }

// SetCopied records the cluster's total of bytes written for copies, as far as this node has stored them.
func (m *Meter) SetCopied(bytes uint64) { m.copied.Store(bytes) }

// Status returns the latest measurement.
func (m *Meter) Status() Status { return *m.status.Load() }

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
		m.Available()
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

// Available measures the disk, and holds or releases the reserve. It returns the bytes that the node can still write,
// which include the reserve.
func (m *Meter) Available() int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	plan := &m.config.Plan
	copied := m.copied.Load() // read first, so that the measurement includes all these bytes
	total, free := m.config.Dir.DiskBytes()
	stuck := m.config.LogWaits() || m.waiting.Load() > 0
	available := int64(free)
	switch {
	case total == 0:
		available = math.MaxInt64
	case m.reserve != nil && m.reserve.Held():
		available += plan.Reserve
	}
	if m.fetching {
		available = max(0, available-plan.checkpointReserve())
	}
	before := m.level
	m.level = levelOf(before, available, plan.Headroom, stuck)
	if m.reserve != nil {
		switch held := m.reserve.Held(); {
		case held && m.level == command.CapacityFull:
			m.logFailure(m.reserve.Release())
		case !held && m.level < command.CapacityFull && !m.config.Now().Before(m.holdAt):
			m.holdReserves()
		}
	}
	if m.level != before {
		m.announce(total, free)
	}
	if total > 0 {
		m.copyLimit = nextCopyLimit(m.copyLimit, copied, plan.copySpace(available))
	}
	m.status.Store(&Status{
		Level: m.level, Total: total, Free: free, Reserve: uint64(plan.Reserve), CopyLimit: m.copyLimit,
		Held: m.reserve != nil && m.reserve.Held(), Waiting: stuck, Tight: available < plan.historyFloor(),
	})
	return available
}

// holdReserves creates the reserves. After a failure the next attempt waits, because measurements are frequent.
func (m *Meter) holdReserves() {
	if err := m.reserve.Hold(m.config.Plan.Reserve); err != nil {
		m.holdAt = m.config.Now().Add(measureEvery)
		m.logFailure(err)
		return
	}
	m.holdStartReserve()
	m.holdCheckpointReserve()
}

// logFailure logs a failure to create or release a reserve, at most once per logRepeatEvery. err may be nil.
func (m *Meter) logFailure(err error) {
	if err != nil && m.config.Now().Sub(m.loggedAt) > logRepeatEvery {
		m.loggedAt = m.config.Now()
		m.config.Logger.Warn("cannot adjust the disk reserve", "event", "disk.full", "error", err)
	}
}

// announce logs a new level and reports it to the node.
func (m *Meter) announce(total, free uint64) {
	logger := m.config.Logger
	args := []any{"room", m.level.String(), "free", free, "of", total, "dir", m.config.Path}
	if m.level == command.CapacityOK {
		logger.With("event", "disk.room").Info("this node's disk has free space again", args...)
	} else {
		logger.With("event", "disk.full").Warn("this node's disk is low on space; free some, or enlarge the disk",
			args...)
	}
	m.config.Changed(m.level)
}

// nextCopyLimit returns the limit that allows space more bytes than copied. Each change costs a log entry, so the
// previous limit stays while it is wrong by at most an eighth of space.
func nextCopyLimit(previous, copied, space uint64) uint64 {
	exact := copied + space
	if max(exact, previous)-min(exact, previous) <= space/8 {
		return previous
	}
	return exact
}

// levelOf returns the level of a disk with the given available bytes. To avoid flapping, the previous level,
// before, improves only with a margin of a sixth of the headroom. stuck means that a write is waiting for
// space.
func levelOf(before command.Capacity, available, headroom int64, stuck bool) command.Capacity {
	full, low := headroom/2, headroom
	if before == command.CapacityFull {
		full += headroom / 6
	}
	if before >= command.CapacityLow {
		low += headroom / 6
	}
	switch {
	case stuck || available < full:
		return command.CapacityFull
	case available < low:
		return command.CapacityLow
	}
	return command.CapacityOK
}
