package server

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// Users looks up the users that may log in.
type Users interface {
	// FindUser finds a user by its normalised name, after a read barrier. It returns auth.Unknown if there is
	// no such user, or none with a password. An error means that the barrier failed or ctx ended, and the
	// client is then told to try another node (C16).
	FindUser(ctx context.Context, name string) (auth.User, error)
	// AnyUser reports whether at least one user exists, after a read barrier.
	AnyUser(ctx context.Context) (bool, error)
}

// guard holds the state that all of a node's connections share for checking passwords.
type guard struct {
	// hashing is a semaphore for the checks that are running PBKDF2.
	hashing chan struct{}

	mu      sync.Mutex // guards everything below
	lockout *auth.Lockout
	known   *auth.PasswordCache
}

func newGuard() *guard {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	return &guard{
		hashing: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)), lockout: auth.NewLockout(),
		known: auth.NewPasswordCache(key),
	}
}

// check returns nil if p is the password of u, and auth.ErrDenied if it is not. It returns auth.ErrLater if ctx
// ends while it waits for its turn. An unknown user takes as long as a wrong password.
func (g *guard) check(ctx context.Context, u *auth.User, p auth.Password) error {
	g.mu.Lock()
	known := u.Exists && g.known.Has(u, p)
	g.mu.Unlock()
	if known {
		return nil
	}
	select {
	case g.hashing <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("%w: too many passwords are being checked", auth.ErrLater)
	}
	matches := auth.Matches(p, &u.Keys)
	<-g.hashing
	if !matches || !u.Exists {
		return fmt.Errorf("%w: wrong password", auth.ErrDenied)
	}
	g.mu.Lock()
	g.known.Add(u, p)
	g.mu.Unlock()
	return nil
}

func (g *guard) wait(user, addr string, now time.Time) time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.lockout.Wait(user, addr, now)
}

func (g *guard) failed(user, addr string, now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lockout.Failed(user, addr, now)
}

func (g *guard) passed(user, addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lockout.Passed(user, addr)
}
