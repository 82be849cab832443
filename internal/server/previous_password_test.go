package server

import (
	"errors"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/security/auth"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func (b *fakeUsers) setPassword(t *testing.T, name string, p auth.Password, digest bool) {
	u := b.users[name]
	k, err := auth.NewKeys(p, u.Keys.Salt, int(u.Keys.Iterations))
	testkit.Must(t, err)
	if digest {
		k.Digest = auth.DigestKey(name, p)
	}
	u.Keys = auth.Replacing(k, &u.Keys)
	b.users[name] = u
}

func TestProofOfThePreviousPasswordIsDeniedButIsNoGuess(t *testing.T) {
	users := newFakeUsers(t)
	for _, p := range []auth.Password{"old", "new", "new"} {
		users.setPassword(t, "alice", p, true)
	}
	n := guarded(t, users)
	forgotten := func() {
		for _, mechanism := range []string{auth.ScramSHA256, auth.ScramSHA512} {
			if got := code(t, login(t, n.dial(), scramOf(t, mechanism, "alice", "old"))); got != amqp.SASLCodeAuth {
				t.Fatalf("%s: code %d", mechanism, got)
			}
		}
		x := attempt{c: &conn{s: n.s, host: "127.0.0.1"}, methods: protocol.Methods{Digest: true}}
		err := x.Digest(t.Context(), "alice", func(key [16]byte) bool { return key == auth.DigestKey("alice", "old") })
		if !errors.Is(err, auth.ErrDenied) {
			t.Fatalf("digest: %v", err)
		}
	}
	for range 4 {
		forgotten()
	}
	testkit.Must(t, login(t, n.dial(), scramOf(t, auth.ScramSHA256, "alice", "new")))

	guesses := 0
	n.lockOut(func() amqp.SASLCode {
		guesses++
		if guesses == 3 {
			forgotten() // it must not reset the count either
		}
		return code(t, login(t, n.dial(), scramOf(t, auth.ScramSHA256, "alice", "secret")))
	})
}

func TestTurningDigestLoginOffLeavesNoUnsaltedHash(t *testing.T) {
	for _, last := range []auth.Password{"new", "newer"} {
		users := newFakeUsers(t)
		users.setPassword(t, "alice", "old", true)
		users.setPassword(t, "alice", "new", true)
		users.setPassword(t, "alice", last, false)
		if users.users["alice"].Keys.Previous.Digest != [16]byte{} {
			t.Errorf("setting %s has kept the hash", string(last))
		}
	}
}
