package oncemq

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"sync"
	"time"
)

// docs/messaging/request-reply.md has the rule for a full reply address. Python and Node.js use the same times.
const (
	// replyWait is how long one attempt waits for a temporary reply address that holds its senders.
	replyWait = 2 * time.Second
	// stalledAfter is how long attempts must have failed before a caller's requests are rejected, for stalledFor.
	stalledAfter = 5 * time.Second
	stalledFor   = 10 * time.Second
	// forgottenAfter is the longest pause between attempts that count together.
	forgottenAfter = time.Minute
)

// Only a refusal's text tells a full address from a full cluster or a quota.
var fullTemporary = regexp.MustCompile(`(temp-(?:queue|topic):[^"@]+).*" is full`)

func errFull(address string) error {
	return fmt.Errorf("oncemq: the reply address %q is full", address)
}

// stalledCallers finds the temporary reply addresses that stay full. Only its caller can empty such an address, so
// waiting for it would let that caller stop a service.
type stalledCallers struct {
	mu   sync.Mutex
	full map[string]failedReplies
}

type failedReplies struct{ first, last time.Time }

// check returns an error from Reject if requests with that ReplyTo must not be handled now.
func (s *stalledCallers) check(replyTo string) error {
	if replyTo == "" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.full, func(_ string, f failedReplies) bool { return time.Since(f.last) > forgottenAfter })
	if f := s.full[replyTo]; f.last.Sub(f.first) >= stalledAfter && time.Since(f.last) < stalledFor {
		return Reject(fmt.Errorf("oncemq: the caller reads no replies: %s stays full", replyTo))
	}
	return nil
}

// note records how an attempt has ended.
func (s *stalledCallers) note(replyTo string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		delete(s.full, replyTo)
		return
	}
	if name := fullTemporary.FindStringSubmatch(err.Error()); name == nil || !strings.Contains(replyTo, name[1]) {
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

// noteReply tells the pool's callers how the attempt for d has ended.
func (w *worker) noteReply(d *Delivery, err error) {
	if d.replyTo == "" {
		return
	}
	if IsRetryLater(err) && w.isReplyHeld(d) { // a handler's own time-out does not say what it waited for
		err = errFull(d.replyTo)
	}
	w.callers.note(d.replyTo, err)
}

func (w *worker) isReplyHeld(d *Delivery) (held bool) {
	w.c.d.do(func() { held = w.session.inner.IsHeld(d.replyTo) })
	return held
}
