package bench

import (
	"context"
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// warmUp is left out of every measurement.
	warmUp = 500 * time.Millisecond
	// timeSlices is into how many parts a run's time is cut.
	timeSlices = 40
)

// Result is one measured run. Latencies are in µs.
type Result struct {
	Name string `json:"name"`
	// Settings are those of the run, for people.
	Settings string  `json:"settings,omitempty"`
	PerS     float64 `json:"per_s"`
	// Offered is Config.Rate.
	Offered int   `json:"offered_per_s,omitempty"`
	P50     int64 `json:"p50_us"`
	P99     int64 `json:"p99_us"`
	P999    int64 `json:"p999_us,omitempty"`
	Max     int64 `json:"max_us,omitempty"`
	Errors  int   `json:"errors"`
	// Total counts all operations that succeeded, also those of the warm-up.
	Total int64 `json:"total,omitempty"`
	// Rates has operations a second (Y) by the second (X), Tail the ms (Y) that one in X operations exceeds.
	Rates []Point `json:"rates,omitempty"`
	Tail  []Point `json:"tail,omitempty"`
}

// Meter paces the operations of a run and counts them, in memory that doesn't grow. It is safe for concurrent use.
type Meter struct {
	begin, end             time.Time
	rate                   int
	tickets, total, errors atomic.Int64
	took                   histogram
	slices                 [timeSlices]atomic.Int64
}

// meter begins the warm-up.
func (c Config) meter() *Meter {
	m := &Meter{begin: time.Now().Add(warmUp), rate: c.Rate}
	if m.end = m.begin.Add(c.Duration); c.Watch != nil {
		c.Watch(m)
	}
	return m
}

// endless is a Meter for what isn't measured.
func endless() *Meter { return Config{Duration: 24 * time.Hour}.meter() }

// next waits until an operation is due, and says since when it is; false: the run is over. With a rate the schedule doesn't wait for the cluster, so a stall counts
// for each operation that it holds up, not only for the one that met it (coordinated omission).
func (m *Meter) next(ctx context.Context) (due time.Time, ok bool) {
	now := time.Now()
	if due = now; m.rate > 0 {
		due = m.begin.Add(time.Duration(float64(m.tickets.Add(1)-1)*float64(time.Second)/float64(m.rate)) - warmUp)
	}
	if !now.Before(m.end) || !due.Before(m.end) {
		return due, false
	}
	if m.rate > 0 && m.rate <= idleRate {
		wait(ctx, due.Add(-timerLate))
		if rest := time.Until(due); rest > 0 && ctx.Err() == nil {
			doze(rest)
		}
	}
	wait(ctx, due)
	return due, ctx.Err() == nil
}

// In a process that has nothing else to do, as up to idleRate operations a second, Go's timers ring up to timerLate late. That would count as the cluster's.
const (
	idleRate  = 5000
	timerLate = 1200 * time.Microsecond
)

// wait waits for a moment, or for the end of ctx.
func wait(ctx context.Context, until time.Time) {
	if rest := time.Until(until); rest > 0 {
		select {
		case <-time.After(rest):
		case <-ctx.Done():
		}
	}
}

// done notes the answer to an operation. One behind the end doesn't count for the rate, but its latency does: it may be the worst.
func (m *Meter) done(due time.Time, err error) {
	if err == nil {
		m.total.Add(1)
	}
	switch now := time.Now(); {
	case now.Before(m.begin):
	case err != nil:
		m.errors.Add(1)
	default:
		m.took.add(now.Sub(due).Microseconds())
		if now.Before(m.end) {
			m.slices[now.Sub(m.begin)*timeSlices/m.end.Sub(m.begin)].Add(1)
		}
	}
}

// Begin is when the warm-up ends.
func (m *Meter) Begin() time.Time { return m.begin }

// Elapsed is how long has been measured so far.
func (m *Meter) Elapsed() time.Duration { return min(max(time.Since(m.begin), 0), m.end.Sub(m.begin)) }

// Result is what has been measured so far.
func (m *Meter) Result(name string) Result {
	h := &m.took
	r := Result{Name: name, Offered: m.rate, P50: h.quantile(.5), P99: h.quantile(.99), P999: h.quantile(.999), Max: h.max.Load(), Errors: int(m.errors.Load()), Total: m.total.Load()}
	slice, sum := m.end.Sub(m.begin).Seconds()/timeSlices, 0.0
	for i := range min(timeSlices, 1+int(m.Elapsed().Seconds()/slice)) {
		n := float64(m.slices[i].Load())
		r.Rates, sum = append(r.Rates, Point{math.Round(float64(i+1)*slice*1e4) / 1e4, math.Round(n / slice)}), sum+n
	}
	r.PerS = sum / max(m.Elapsed(), time.Millisecond).Seconds()
	for n := 2.0; n <= float64(h.count.Load()); n *= 2 {
		r.Tail = append(r.Tail, Point{n, float64(h.quantile(1-1/n)) / 1000})
	}
	return r
}

// finish is the Result once the time is over: at a low rate the last answer comes before that.
func (m *Meter) finish(ctx context.Context, name string) (Result, error) {
	wait(ctx, m.end)
	return m.Result(name), ctx.Err()
}

// Op does one operation and returns when it is answered.
type Op func(ctx context.Context) error

// Measure runs n goroutines for c.Duration after a warm-up, each repeating the operation that open gave it: all together at c.Rate, or as fast as they can.
func (c Config) Measure(ctx context.Context, name string, n int, open func(i int) (Op, error)) (Result, error) {
	ops := make([]Op, n)
	for i := range ops {
		var err error
		if ops[i], err = open(i); err != nil {
			return Result{}, err
		}
	}
	m := c.meter()
	var wg sync.WaitGroup
	for _, op := range ops {
		wg.Go(func() { m.repeat(ctx, op) })
	}
	wg.Wait()
	return m.finish(ctx, name)
}

// repeat runs op until the end. After an error it waits a moment, so that a dead cluster doesn't make it spin.
func (m *Meter) repeat(ctx context.Context, op Op) {
	for due, ok := m.next(ctx); ok; due, ok = m.next(ctx) {
		err := op(ctx)
		if errors.Is(ctx.Err(), context.Canceled) { // no fault of the cluster's
			return
		}
		if m.done(due, err); err != nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
}
