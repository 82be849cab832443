package auth

import "time"

// The parameters of Lockout.
const (
	// freeGuesses is the number of failures that cause no wait.
	freeGuesses = 3
	// firstWait is the wait after the next failure. It doubles with each further one, up to maxWait.
	firstWait = time.Second
	maxWait   = time.Minute
	// forgetAfter is the time without a failure after which the count starts again.
	forgetAfter = 15 * time.Minute
	// maxLockouts limits the number of remembered pairs of user and address.
	maxLockouts = 10_000
)

// Lockout slows down password guessing. After three failures of one user from one address, each further failure
// makes that pair wait, longer each time. During the wait the password is not checked, so the client is told to
// try later and is not denied (C16). The same user at other addresses and other users at that address are
// unaffected, so an attacker cannot lock them out. It is not safe for concurrent use.
type Lockout struct {
	failures map[lockoutKey]failures
}

type lockoutKey struct{ user, addr string }

type failures struct {
	count int
	last  time.Time
	until time.Time
}

// NewLockout returns a Lockout without failures.
func NewLockout() *Lockout { return &Lockout{failures: make(map[lockoutKey]failures)} }

// Wait returns how long user must still wait before it may try from addr, or 0. The user need not exist.
func (l *Lockout) Wait(user, addr string, now time.Time) time.Duration {
	return max(0, l.failures[lockoutKey{user, addr}].until.Sub(now))
}

// Failed records a failed login.
func (l *Lockout) Failed(user, addr string, now time.Time) {
	k := lockoutKey{user, addr}
	f := l.failures[k]
	if now.Sub(f.last) > forgetAfter {
		f = failures{}
	}
	f.count, f.last = f.count+1, now
	if over := f.count - freeGuesses; over > 0 {
		f.until = now.Add(min(maxWait, firstWait<<min(over-1, 10)))
	}
	if f.count == 1 && len(l.failures) >= maxLockouts {
		l.evict(now)
	}
	l.failures[k] = f
}

// evict forgets the expired pairs. If there are none, it forgets the oldest.
func (l *Lockout) evict(now time.Time) {
	var oldest lockoutKey
	var at time.Time
	for k, f := range l.failures {
		if now.Sub(f.last) > forgetAfter {
			delete(l.failures, k)
		} else if at.IsZero() || f.last.Before(at) {
			oldest, at = k, f.last
		}
	}
	if len(l.failures) >= maxLockouts {
		delete(l.failures, oldest)
	}
}

// Passed forgets the failures of a user at addr after a successful login.
func (l *Lockout) Passed(user, addr string) { delete(l.failures, lockoutKey{user, addr}) }
