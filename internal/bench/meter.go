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
	// timeSlices is the number of intervals for which a run reports its rate.
	timeSlices = 40
)

// Result is one measured run. Latencies are in µs.
type Result struct {
	Name string `json:"name"`
	// Settings describes the run's settings for a human reader.
	Settings string  `json:"settings,omitempty"`
	PerS     float64 `json:"per_s"`
	// Offered is Config.Rate.
	Offered int   `json:"offered_per_s,omitempty"`
	P50     int64 `json:"p50_us"`
	P99     int64 `json:"p99_us"`
	P999    int64 `json:"p999_us,omitempty"`
	Max     int64 `json:"max_us,omitempty"`
	Errors  int   `json:"errors"`
	// Total counts all successful operations, including those of the warm-up.
	Total int64 `json:"total,omitempty"`
	// Rates has the operations per second (Y) at each time in seconds (X). Tail has the latency in ms (Y) that
	// one in X operations exceeds.
	Rates []Point `json:"rates,omitempty"`
	Tail  []Point `json:"tail,omitempty"`
}

// Meter paces the operations of a run and counts them, in constant memory. It is safe for concurrent use.
type Meter struct {
	begin, end             time.Time
	rate                   int
	tickets, total, errors atomic.Int64
	took                   histogram
	slices                 [timeSlices]atomic.Int64
}

// meter returns a new Meter, whose warm-up starts now.
func (c Config) meter() *Meter {
	m := &Meter{begin: time.Now().Add(warmUp), rate: c.Rate}
	m.end = m.begin.Add(c.Duration)
	if c.Watch != nil {
		c.Watch(m)
	}
	return m
}

// endless returns a Meter for work that is not measured, and should not be cut short.
func endless() *Meter { return Config{Duration: 24 * time.Hour}.meter() }

// next waits until the next operation is due, and returns its scheduled time. ok is false once the run is over.
// With a fixed rate, the schedule does not wait for the cluster. A stall then counts for every operation that
// it delays, which avoids coordinated omission.
func (m *Meter) next(ctx context.Context) (due time.Time, ok bool) {
	now := time.Now()
	due = now
	if m.rate > 0 {
		due = m.begin.Add(time.Duration(float64(m.tickets.Add(1)-1)*float64(time.Second)/float64(m.rate)) - warmUp)
	}
	if !now.Before(m.end) || !due.Before(m.end) {
		return due, false
	}
	if m.rate > 0 && m.rate <= idleRate {
		wait(ctx, due.Add(-timerLate))
		if rest := time.Until(due); rest > 0 && ctx.Err() == nil {
			preciseSleep(rest)
		}
	}
	wait(ctx, due)
	return due, ctx.Err() == nil
}

// Go's timers fire up to timerLate late in a mostly idle process, which this one is up to idleRate operations a
// second. next sleeps through that last part precisely, so that the delay does not count as the cluster's
// latency.
const (
	idleRate  = 5000
	timerLate = 1200 * time.Microsecond
)

// wait returns at the given time, or earlier if ctx ends.
func wait(ctx context.Context, until time.Time) {
	if rest := time.Until(until); rest > 0 {
		select {
		case <-time.After(rest):
		case <-ctx.Done():
		}
	}
}

// done records the result of an operation that was scheduled for due. An answer after the end of the run does
// not count for the rate. Its latency still counts, because it may be the worst.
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

// Begin returns the time at which the warm-up ends.
func (m *Meter) Begin() time.Time { return m.begin }

// Elapsed returns the measured time so far.
func (m *Meter) Elapsed() time.Duration { return min(max(time.Since(m.begin), 0), m.end.Sub(m.begin)) }

// Result returns the figures measured so far.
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

// finish waits for the end of the run and returns its Result. At a low rate, the last answer arrives before the
// end.
func (m *Meter) finish(ctx context.Context, name string) (Result, error) {
	wait(ctx, m.end)
	return m.Result(name), ctx.Err()
}

// Op performs one operation, and returns when the broker has answered.
type Op func(ctx context.Context) error

// Measure runs n goroutines for c.Duration after a warm-up. Each repeats the operation that open returned for
// it. Together they keep to c.Rate, or run as fast as they can if that is 0.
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

// repeat runs op until the run ends. It pauses after an error, so that a dead cluster does not make it spin.
func (m *Meter) repeat(ctx context.Context, op Op) {
	for due, ok := m.next(ctx); ok; due, ok = m.next(ctx) {
		err := op(ctx)
		if errors.Is(ctx.Err(), context.Canceled) { // a cancellation is not the cluster's error
			return
		}
		m.done(due, err)
		if err != nil {
			time.Sleep(10 * time.Millisecond)
		}
	}
}
