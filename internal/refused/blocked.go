package refused

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file keeps what relays report about the blocked rows of their outboxes (docs/reference/amqp-extensions.md).

const (
	// maxReportBytes limits a report. maxBlocked limits the entries of a node, and maxBlockedPerUser those of a user.
	maxReportBytes    = 16 << 10
	maxBlocked        = 1000
	maxBlockedPerUser = 50
	// Relays repeat their reports each minute. After blockedOverdue, any other relay's replaces an entry, and after
	// blockedMemory it is forgotten.
	blockedOverdue = 90 * time.Second
	blockedMemory  = 3 * time.Minute
)

// Blocked describes the blocked rows that one outbox has for an address.
type Blocked struct {
	// Address need not exist. It is empty if the rows have none that could.
	Address string `json:"address"`
	User    string `json:"user"`
	Host    string `json:"host"`
	Table   string `json:"table"`
	Rows    uint64 `json:"rows"`
	// Seq, Age and Error belong to the first row.
	Seq   uint64        `json:"seq"`
	Age   time.Duration `json:"age"`
	Error string        `json:"error"`
}

// RelayReport lists all that a relay knows to be blocked, and so replaces its previous one.
type RelayReport struct {
	Relay   string
	Blocked []Blocked
}

var (
	errReport = errors.New("a relay's report has at most 16 KiB: a line with the relay's ID and its table, and then " +
		"lines with an address, a count of rows, a seq, an age in ms and a reason, separated by tabs")
	// escapedByte matches what an outbox's columns have in place of a byte outside ASCII.
	escapedByte = regexp.MustCompile(`%[89A-F][0-9A-F]`)
)

// ParseReport reads the text of a report, of which it keeps no part. It leaves User and Host empty.
func ParseReport(text string) (r RelayReport, err error) {
	if len(text) > maxReportBytes {
		return r, errReport
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	head := strings.Split(lines[0], "\t")
	if len(head) < 2 {
		return r, errReport
	}
	r.Relay = fmt.Sprintf("%.64s", head[0])
	for _, line := range lines[1:] {
		fields := strings.Split(line, "\t")
		if len(fields) < 5 {
			return r, errReport
		}
		rows, badRows := strconv.ParseUint(fields[1], 10, 63)
		seq, badSeq := strconv.ParseUint(fields[2], 10, 63)
		ms, badAge := strconv.ParseInt(fields[3], 10, 64) // negative after the database's clock was set back
		if cmp.Or(badRows, badSeq, badAge) != nil {
			return r, errReport
		}
		r.Blocked = append(r.Blocked, Blocked{
			Address: unescape(fields[0]), Table: fmt.Sprintf("%.200s", head[1]), Rows: rows, Seq: seq,
			Age: time.Duration(min(max(ms, 0), math.MaxInt64>>21)) * time.Millisecond, Error: unescape(fields[4]),
		})
	}
	return r, nil
}

func unescape(label string) string {
	return escapedByte.ReplaceAllStringFunc(fmt.Sprintf("%.300s", label), func(escaped string) string {
		b, _ := strconv.ParseUint(escaped[1:], 16, 8) // the pattern has checked it
		return string([]byte{byte(b)})
	})
}

type blockedKey struct{ user, address string }

type reported struct {
	Blocked
	relay string
	at    time.Time
}

// Outboxes collects the reports that one node gets. Its zero value is ready, and it is safe for concurrent use.
//
// The instances of a service all report the same rows. So a user has one entry for an address: that of the oldest row.
type Outboxes struct {
	mu      sync.Mutex
	entries map[blockedKey]reported
}

// Note records the report of a user's relay on a host. It leaves out the addresses for which there is no space.
func (o *Outboxes) Note(user, host string, r RelayReport, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.entries == nil {
		o.entries = map[blockedKey]reported{}
	}
	maps.DeleteFunc(o.entries, func(k blockedKey, e reported) bool {
		return now.Sub(e.at) >= blockedMemory || (k.user == user && e.relay == r.Relay)
	})
	own := 0
	for k := range o.entries {
		if k.user == user {
			own++
		}
	}
	for _, b := range r.Blocked {
		k := blockedKey{user, b.Address}
		switch old, known := o.entries[k]; {
		case known && now.Sub(old.at) < blockedOverdue && old.Age+now.Sub(old.at) > b.Age:
			continue
		case !known && (own == maxBlockedPerUser || len(o.entries) == maxBlocked):
			continue
		case !known:
			own++
		}
		b.User, b.Host = user, host
		o.entries[k] = reported{b, r.Relay, now}
	}
}

// Recent returns the entries with their present ages, in any order. The caller owns them.
func (o *Outboxes) Recent(now time.Time) (all []Blocked) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, e := range o.entries {
		if passed := now.Sub(e.at); passed < blockedMemory {
			e.Age += passed
			all = append(all, e.Blocked)
		}
	}
	return all
}

// MergeBlocked keeps one entry of several nodes for each user and address, and puts the oldest first. It reuses all.
func MergeBlocked(all []Blocked) []Blocked {
	slices.SortFunc(all, func(a, b Blocked) int {
		return cmp.Or(cmp.Compare(b.Age, a.Age), strings.Compare(a.Address, b.Address))
	})
	seen := map[blockedKey]bool{}
	return slices.DeleteFunc(all, func(b Blocked) bool {
		k := blockedKey{b.User, b.Address}
		isRepeat := seen[k]
		seen[k] = true
		return isRepeat
	})
}
