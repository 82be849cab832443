package auth

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func stoppedClock() time.Time { return time.Unix(1000, 0) }

func guessOf(password any) Guess {
	return Guess{User: "alice", Host: "a", Password: new(Password(fmt.Sprint(password)))}
}

// waitAfter has a guess checked with that result, and returns the wait that follows.
func waitAfter(t *testing.T, l *Lockout, g Guess, result error) time.Duration {
	t.Helper()
	if err := l.Check(t.Context(), g, func() error { return result }); err != result {
		t.Fatalf("got %v, want %v", err, result)
	}
	wait, _ := errors.AsType[LockedOutError](l.Allow(g))
	return time.Duration(wait)
}

func TestLockout(t *testing.T) {
	now := stoppedClock()
	l := NewLockout(func() time.Time { return now })
	proof := Guess{User: "alice", Host: "a"}
	climb := func() {
		t.Helper()
		for i, want := range []time.Duration{0, 0, 0, 1, 2, 4, 8, 16, 32, 60, 60} {
			if wait := waitAfter(t, l, proof, ErrDenied); wait != want*time.Second {
				t.Fatalf("a wait of %v after %d failures", wait, i+1)
			}
			testkit.Must(t, l.Allow(Guess{User: "alice", Host: "b"}))
			testkit.Must(t, l.Allow(Guess{User: "bob", Host: "a"}))
			now = now.Add(want * time.Second)
		}
	}
	climb()
	now = now.Add(forgetAfter)
	climb()
	waitAfter(t, l, proof, nil)
	climb()
	for i := range maxLockouts {
		waitAfter(t, l, Guess{User: fmt.Sprint(i)}, ErrDenied)
	}
	if _, kept := l.failures[proof.pair()]; kept || len(l.failures) != maxLockouts {
		t.Errorf("%d pairs are remembered, and the oldest among them: %v", len(l.failures), kept)
	}
}

func TestEachPasswordCountsOnceEvenWithoutAVerdict(t *testing.T) {
	for _, result := range []error{ErrDenied, ErrLater} {
		l := NewLockout(stoppedClock)
		for i := range 30 {
			if waitAfter(t, l, guessOf(i%freeGuesses), result) > 0 {
				t.Fatalf("%v: repeated passwords have locked the user out", result)
			}
		}
		if waitAfter(t, l, guessOf("another"), result) == 0 {
			t.Errorf("%v: a new password was free", result)
		}
	}
}

func TestSimultaneousGuessesTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l := NewLockout(stoppedClock)
		verdict := make(chan struct{})
		var checked atomic.Int64
		var guessing sync.WaitGroup
		for i := range 40 {
			guessing.Go(func() {
				_ = l.Check(t.Context(), guessOf(i), func() error {
					checked.Add(1)
					<-verdict
					return ErrDenied
				})
			})
		}
		synctest.Wait()
		close(verdict)
		guessing.Wait()
		if checked.Load() != freeGuesses+1 {
			t.Errorf("%d of 40 guesses were checked", checked.Load())
		}
	})
}

func TestOnlyNewPasswordsWaitForACore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		alice, err := directory(t, map[string]Password{"alice": "secret"})("alice")
		testkit.Must(t, err)
		v := NewVerifier(NewLockout(stoppedClock), 1)
		want := func(u User, p Password, result error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := v.Check(ctx, &u, p, "a"); !errors.Is(err, result) {
				t.Errorf("%s: got %v, want %v", string(p), err, result)
			}
		}
		want(alice, "secret", nil)
		want(alice, "secreT", ErrDenied)
		v.hashing <- struct{}{}
		want(alice, "secret", nil)
		want(alice, "secreT", ErrDenied)
		want(alice, "new", ErrLater)
		want(User{Name: "unknown", Keys: alice.Keys}, "secret", ErrDenied)

		<-v.hashing
		alice.Keys, err = NewKeys("secreT", alice.Keys.Salt, rounds)
		testkit.Must(t, err)
		want(alice, "secret", ErrDenied)
		want(alice, "secreT", nil)
	})
}
