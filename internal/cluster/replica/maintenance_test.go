package replica

import (
	"log/slog"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/storage/wal"
)

// fakeLog is a log of 1,000 entries of 10 bytes each, truncated before first.
type fakeLog struct {
	Log
	first uint64
}

func (l *fakeLog) FirstIndex() uint64             { return l.first }
func (l *fakeLog) SizeBytes() int64               { return 10 * int64(1001-l.first) }
func (l *fakeLog) SuffixStart(bytes int64) uint64 { return max(l.first, 1001-uint64(bytes/10)) }
func (l *fakeLog) Append(a wal.Append) error      { panic(a) }

// fakeState is a stored state that has flushed part of what it has applied.
type fakeState struct {
	State
	applied, durable uint64
}

func (s *fakeState) AppliedIndex() uint64 { return s.applied }
func (s *fakeState) Clean(bool) error     { return nil }

func (s *fakeState) DurableIndex() (uint64, error) { return s.durable, nil }
func (s *fakeState) Flush() error                  { s.durable = s.applied; return nil }

// The truncation point depends on what every node has, what is flushed, the log's size and the checkpoint on
// offer.
func TestLogTruncationPoint(t *testing.T) {
	const retain, hold = 3000, 2000 // 300 and 200 entries
	for _, c := range []struct {
		what                               string
		first, syncedByAll, durable, offer uint64
		want                               uint64 // 0 if the log is not truncated
		dropped                            bool   // whether the checkpoint is dropped
	}{
		{what: "all have all", first: 1, syncedByAll: 1000, durable: 900, want: 901},
		{what: "one is behind, within what is kept", first: 701, syncedByAll: 800, durable: 1000, want: 800},
		{what: "one is far behind", first: 1, syncedByAll: 100, durable: 1000, want: 701},
		{what: "one is far behind, and little is flushed", first: 1, syncedByAll: 100, durable: 400, want: 401},
		{what: "a checkpoint is being fetched", first: 501, syncedByAll: 100, durable: 1000, offer: 599, want: 600},
		{
			what: "it was installed, and the node isn't there yet", first: 501, syncedByAll: 610, durable: 1000, offer: 599,
			want: 610,
		},
		{what: "it holds too much", first: 1, syncedByAll: 100, durable: 1000, offer: 599, want: 701},
		{what: "all are past it", first: 501, syncedByAll: 800, durable: 1000, offer: 599, want: 800, dropped: true},
	} {
		log, state := &fakeLog{first: c.first}, &fakeState{applied: 1000, durable: c.durable}
		s := newSteps(Options{Limits: Limits{
			RetainBytes: retain, HoldBytes: hold, LogFlushBytes: 1 << 20,
			OfferFor: time.Minute,
		}}, time.Now(), func([]byte) {})
		s.log, s.state, s.logger = log, state, slog.New(slog.DiscardHandler)
		s.offers.log, s.offers.drop = log, func(Offer) {}
		s.offers.make = func() (Offer, error) { return Offer{}, nil }
		s.offers.recentApplied = noRecentApplied
		if c.offer > 0 {
			s.offers.made.Store(&Offer{Index: c.offer})
		}
		s.syncedByAll.Store(c.syncedByAll)
		if err := s.maintain(time.Second); err != nil {
			t.Fatal(err)
		}
		var got uint64
		for _, job := range s.appends.take(nil) {
			got = job.truncate
		}
		if got != c.want || (s.offers.made.Load() == nil) != (c.offer == 0 || c.dropped) {
			t.Errorf("%s: truncated at %d, want %d; offered %v", c.what, got, c.want, s.offers.made.Load())
		}
	}
}

// The end of a purge flushes the state to free its disk space, but at most once per reclaimEvery.
func TestFinishedPurgeFlushesTheState(t *testing.T) {
	log, state := &fakeLog{first: 1}, &fakeState{applied: 1000, durable: 900}
	s := newSteps(Options{Limits: Limits{RetainBytes: 1 << 20, LogFlushBytes: 1 << 20, OfferFor: time.Minute}},
		time.Now(), func([]byte) {})
	s.log, s.state, s.logger = log, state, slog.New(slog.DiscardHandler)
	s.offers.log, s.offers.drop, s.offers.recentApplied = log, func(Offer) {}, noRecentApplied
	now := time.Second
	keep := func(pass time.Duration, applied, durable uint64, when string) {
		t.Helper()
		now, state.applied = now+pass, applied
		if err := s.maintain(now); err != nil || state.durable != durable {
			t.Fatalf("%s: flushed up to %d, %v; want %d", when, state.durable, err, durable)
		}
	}
	keep(time.Second, 1000, 900, "no job")
	s.jobEnded.Store(true)
	keep(time.Second, 1001, 1001, "a job has ended")
	keep(time.Minute, 1002, 1001, "nothing since")
	s.jobEnded.Store(true)
	keep(time.Second, 1003, 1003, "another, a minute later")
	s.jobEnded.Store(true)
	keep(time.Second, 1004, 1003, "one more, at once")
	keep(reclaimEvery, 1004, 1004, "when it is time")
	keep(time.Second, 1004+flushEntries, 1004, "many small entries")
	keep(time.Second, 1005+flushEntries, 1005+flushEntries, "more than a restart should apply again")
}

// An unused checkpoint is dropped after a while, but not while the slowest node is still advancing.
func TestOfferExpires(t *testing.T) {
	s := offers{log: &fakeLog{first: 1}, drop: func(Offer) {}, make: func() (Offer, error) { return Offer{Index: 5}, nil }}
	if o := s.offered(); o != nil {
		t.Fatalf("offered %+v before it was made", o)
	}
	now := time.Second
	step := func(pass time.Duration, syncedByAll uint64) bool {
		t.Helper()
		now += pass
		if err := s.step(now, 0, slog.Default()); err != nil {
			t.Fatal(err)
		}
		s.expire(now, time.Minute, syncedByAll, 100, false)
		return s.made.Load() != nil
	}
	s.wake = make(chan struct{}, 1)
	if !step(0, 1) || s.offered() == nil {
		t.Fatal("not made")
	}
	for i, c := range []struct {
		pass        time.Duration
		syncedByAll uint64
		offered     bool
	}{
		{50 * time.Second, 1, true},
		{50 * time.Second, 1, true},
		{50 * time.Second, 7, true},
		{50 * time.Second, 8, true},
		{59 * time.Second, 8, true},
		{2 * time.Second, 8, false},
	} {
		if got := step(c.pass, c.syncedByAll); got != c.offered {
			t.Errorf("step %d: offered %v", i, got)
		}
	}
}

func TestUnfetchedCheckpointIsDroppedWhenTheStateShrinks(t *testing.T) {
	var sent int64
	s := offers{drop: func(Offer) {}, sent: func() int64 { return sent }}
	s.made.Store(&Offer{Index: 5})
	now := time.Duration(0)
	for _, c := range []struct {
		what          string
		fetched, size int64
		offered       bool
	}{
		{"not fetched, but the next would be as large", 0, 1000, true},
		{"a little smaller", 0, 900, true},
		{"much smaller, but being fetched", 1, 100, true},
		{"much smaller", 0, 100, false},
	} {
		now, sent = now+time.Minute, sent+c.fetched
		s.dropOutsized(now, time.Second, c.size, 1<<40)
		if (s.made.Load() != nil) != c.offered {
			t.Errorf("%s: offered is not %v", c.what, c.offered)
		}
	}
}
