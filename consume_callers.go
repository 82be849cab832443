package oncemq

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/client/received"
)

// docs/reference/delivery.md has the rule for a full reply address. Python and Node.js use the same times.
const (
	// replyWait is how long one attempt waits for a reply address that holds its senders.
	replyWait = 2 * time.Second
	// stalledAfter is how long attempts must have failed before a caller counts as stalled.
	stalledAfter = 5 * time.Second
	// Each stalled caller adds retryEvery to the pause between attempts, so that those leave time for other callers.
	retryEvery    = 10 * time.Second
	maxRetryPause = 5 * time.Minute
	// forgottenAfter is how much longer than that pause attempts may be apart, and still count together.
	forgottenAfter = time.Minute
)

var (
	// Only the text names a full address if the handler has formatted the error with %v.
	fullAddress = regexp.MustCompile(`("(?:[^"\\]|\\.)*") is full`)
	temporaryID = regexp.MustCompile(`temp-(?:queue|topic):[^@]+`)
)

func errFull(address string) error {
	return &client.FullError{Address: address, Err: fmt.Errorf("oncemq: the reply address %q is full", address)}
}

// saysFull reports whether err says that the address is full.
func saysFull(err error, address string) bool {
	if full, ok := errors.AsType[*client.FullError](err); ok && isSameAddress(full.Address, address) {
		return true
	}
	return slices.ContainsFunc(fullAddress.FindAllStringSubmatch(err.Error(), -1), func(match []string) bool {
		name, _ := strconv.Unquote(match[1]) // an empty name matches nothing
		return isSameAddress(name, address)
	})
}

// isSameAddress reports whether the broker's name stands for an address as a caller has spelt it.
func isSameAddress(name, address string) bool {
	if id := temporaryID.FindString(name); id != "" {
		return strings.Contains(address, id)
	}
	return received.NameOf(name) == received.NameOf(address)
}

// stalledCallers finds the reply addresses that stay full. Waiting for one would let its caller stop a service.
type stalledCallers struct {
	mu   sync.Mutex
	full map[string]failedReplies
}

type failedReplies struct{ first, last time.Time }

func (f failedReplies) isStalled() bool { return f.last.Sub(f.first) >= stalledAfter }

// has reports whether requests with that ReplyTo must not be handled now.
func (s *stalledCallers) has(replyTo string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	var wait time.Duration
	for _, f := range s.full {
		if f.isStalled() {
			wait = min(wait+retryEvery, maxRetryPause)
		}
	}
	maps.DeleteFunc(s.full, func(_ string, f failedReplies) bool { return time.Since(f.last) > wait+forgottenAfter })
	if wait > retryEvery && temporaryID.MatchString(replyTo) {
		// The wait grows with the number of stalled callers. Requests with a temporary address are rejected meanwhile,
		// so a longer wait would make more dead letters of them.
		wait = retryEvery
	}
	return s.full[replyTo].isStalled() && time.Since(s.full[replyTo].last) < wait
}

// note records how an attempt has ended.
func (s *stalledCallers) note(replyTo string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.full, replyTo)
		return
	}
	if !saysFull(err, replyTo) {
		return
	}
	if s.full == nil {
		s.full = make(map[string]failedReplies)
	}
	f, known := s.full[replyTo]
	f.last = time.Now()
	if !known {
		f.first = f.last
	}
	s.full[replyTo] = f
}
