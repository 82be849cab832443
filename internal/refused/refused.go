// Package refused remembers which clients a node keeps refusing, and why, and which rows are blocked in their outboxes.
//
// A refusal belongs to a series, which has one reason and one user. Names that a client can make up never start a
// series, so they cannot crowd out the others. Nothing here is replicated: package admin merges those of all nodes.
package refused

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"
)

// Reason classifies a refusal. Its values are labels of a metric.
type Reason string

// These are all reasons.
const (
	Login       Reason = "login"
	Certificate Reason = "certificate"
	Connections Reason = "connections"
	Permission  Reason = "permission"
	NotFound    Reason = "not-found"
	TooLarge    Reason = "too-large"
	Limit       Reason = "limit"
	InUse       Reason = "in-use"
	Invalid     Reason = "invalid"
	WrongPort   Reason = "wrong-port"
)

var reasons = []Reason{
	Login, Certificate, Connections, Permission, NotFound, TooLarge, Limit, InUse, Invalid, WrongPort,
}

const (
	// maxSeries limits the series of a node, and maxAddresses the addresses of a series.
	maxSeries    = 1000
	maxAddresses = 5
	// maxPause is the time without a refusal that ends an incident. The alert OncemqClientsRefused has the same range.
	maxPause = 6 * time.Minute
	// memory is how long a node keeps a silent series. It exceeds maxPause, because a client may try the nodes in turn.
	memory = 3 * maxPause
	// A series is an incident from minCount refusals over minDuration.
	minCount    = 3
	minDuration = 5 * time.Minute
)

// Refusal is one answer of "no".
type Refusal struct {
	Reason Reason `json:"reason"`
	// User is empty unless that user is known to exist.
	User string `json:"user"`
	// Address is the queue or topic, which need not exist, and Host is the client's machine. Either may be empty.
	Address string `json:"address"`
	Host    string `json:"host"`
	Error   string `json:"error"`
}

// Report is the latest refusal of a series at one address. It has an age and no time, since nodes' clocks can differ.
type Report struct {
	Refusal
	Age time.Duration `json:"age"`
}

// Series describes the refusals that have one reason and one user.
type Series struct {
	// Latest has a report for each of the last few addresses, the newest first.
	Latest []Report `json:"latest"`
	Count  uint64   `json:"count"`
	// Age is that of the first refusal.
	Age time.Duration `json:"age"`
}

type key struct {
	reason Reason
	user   string
}

// tracked is a series with the ages that it had at its latest refusal.
type tracked struct {
	Series
	last time.Time
}

// at returns a copy of the series with the ages that it has at a later time.
func (t *tracked) at(now time.Time) Series {
	s, passed := t.Series, now.Sub(t.last)
	s.Age += passed
	s.Latest = slices.Clone(s.Latest)
	for i := range s.Latest {
		s.Latest[i].Age += passed
	}
	return s
}

// merge adds the refusals of another series with the same key.
func (s *Series) merge(other Series) {
	s.Count += other.Count
	s.Age = max(s.Age, other.Age)
	all := slices.Concat(other.Latest, s.Latest)
	slices.SortStableFunc(all, func(a, b Report) int { return cmp.Compare(a.Age, b.Age) })
	s.Latest = nil
	for _, r := range all {
		known := slices.ContainsFunc(s.Latest, func(newer Report) bool { return newer.Address == r.Address })
		if !known && r.Age < maxPause && len(s.Latest) < maxAddresses {
			s.Latest = append(s.Latest, r)
		}
	}
}

// Tracker collects the refusals of one node. Its zero value is ready, and it is safe for concurrent use.
type Tracker struct {
	mu     sync.Mutex
	counts map[Reason]uint64
	series map[key]*tracked
}

// Note records a refusal. It copies the texts that a client can choose, and cuts them.
func (t *Tracker) Note(r Refusal, now time.Time) {
	r.Address = fmt.Sprintf("%.300s", r.Address)
	r.Error = fmt.Sprintf("%.500s", r.Error)
	s := Series{Latest: []Report{{Refusal: r}}, Count: 1}
	k := key{r.Reason, r.User}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.series == nil {
		t.counts = map[Reason]uint64{}
		t.series = map[key]*tracked{}
	}
	t.counts[r.Reason]++
	switch old := t.series[k]; {
	case old == nil && len(t.series) == maxSeries:
		t.dropOldest()
	case old != nil && now.Sub(old.last) < memory:
		s.merge(old.at(now))
	}
	t.series[k] = &tracked{s, now}
}

// dropOldest forgets the series that has been silent for longest.
func (t *Tracker) dropOldest() {
	var oldest key
	var last time.Time
	for k, s := range t.series {
		if last.IsZero() || s.last.Before(last) {
			oldest, last = k, s.last
		}
	}
	delete(t.series, oldest)
}

// Counts returns the number of refusals for every reason, including those that have not occurred.
func (t *Tracker) Counts() map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]uint64{}
	for _, reason := range reasons {
		all[string(reason)] = t.counts[reason]
	}
	return all
}

// Recent returns the series that may be part of an incident, in any order. The caller owns them.
func (t *Tracker) Recent(now time.Time) (all []Series) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.series {
		if now.Sub(s.last) < memory {
			all = append(all, s.at(now))
		}
	}
	return all
}

// Incidents merges the series of several nodes, and returns those that still go on, the oldest first. They must have
// lasted for five minutes, or for stallTime if that is shorter.
func Incidents(all []Series, stallTime time.Duration) (incidents []Series) {
	merged := map[key]Series{}
	for _, part := range all {
		if len(part.Latest) > 0 {
			k := key{part.Latest[0].Reason, part.Latest[0].User}
			s := merged[k]
			s.merge(part)
			merged[k] = s
		}
	}
	for _, s := range merged {
		if len(s.Latest) > 0 && s.Count >= minCount && s.Age-s.Latest[0].Age >= min(stallTime, minDuration) {
			incidents = append(incidents, s)
		}
	}
	slices.SortFunc(incidents, func(a, b Series) int { return cmp.Compare(b.Age, a.Age) })
	return incidents
}
