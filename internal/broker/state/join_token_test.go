package state

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// Repeating a TokenPut is harmless. Before the token is used it is the same token. Afterwards it admits no
// node, even if the member that used it has been removed.
func TestTokenPutRepeated(t *testing.T) {
	b := newBroker(t)
	put := &command.TokenPut{Request: 7, Hash: [32]byte{1}, Expires: b.wall + 1000}
	for again := range 2 {
		if e := b.member(put); e.Refusal != nil || e.Existed != (again == 1) || len(b.m.Tokens()) != 1 {
			t.Fatalf("%d: %+v, %d tokens", again, e, len(b.m.Tokens()))
		}
	}
	if e := b.member(joining(1)); e.Refusal != nil || addedBy(e) != 4 {
		t.Fatalf("%+v", e)
	}
	thief := joining(1)
	thief.Key = [32]byte{9}
	spent := func(when string) {
		t.Helper()
		if e := b.member(put); e.Refusal != nil || !e.Existed {
			t.Fatalf("%s: %+v", when, e)
		}
		b.refused(&command.TokenPut{Request: 7, Hash: [32]byte{1}, Expires: b.wall + 5000}, command.CondPrecondition,
			"already")
		b.refused(thief, command.CondUnauthorized, "was used")
		if len(b.m.Tokens()) != 0 {
			t.Fatalf("%s: it is shown: %+v", when, b.m.Tokens())
		}
	}
	spent("used")
	b.member(&command.MemberRemove{Request: 7, Nodes: ids(4)})
	if !b.m.Removed(4) {
		t.Fatal("node 4 is still there")
	}
	spent("its member is gone")
	b.refused(joining(1), command.CondUnauthorized, "was used")
}

// A token cannot be created again while a member that joined with it exists, even after it has expired.
func TestTokenOfAMember(t *testing.T) {
	b := newBroker(t)
	b.join(1, 0)
	b.tick(1000)
	b.member(&command.TokenPut{Request: 7, Hash: [32]byte{2}, Expires: b.wall + 1000})
	if len(b.m.members.tokens) != 1 {
		t.Fatalf("%d tokens; one has expired", len(b.m.members.tokens))
	}
	b.refused(&command.TokenPut{Request: 7, Hash: [32]byte{1}, Expires: b.wall + 1000}, command.CondPrecondition,
		"already")
}

// SetTime invalidates all existing tokens permanently. They then no longer count against the limit of unused
// tokens.
func TestSetTimeInvalidatesJoinTokens(t *testing.T) {
	b := newBroker(t)
	put := &command.TokenPut{Request: 7, Hash: [32]byte{1}, Expires: b.wall + 1000}
	b.member(put)
	b.wall -= 500
	b.do(1, &command.SetTime{Request: 1, Wall: b.wall, By: "test"})
	if e := b.member(put); e.Refusal != nil || len(b.m.Tokens()) != 0 {
		t.Fatalf("%+v %+v", e, b.m.Tokens())
	}
	b.refused(joining(1), command.CondUnauthorized, "was used")
	for n := range maxTokens {
		c := &command.TokenPut{Request: 7, Hash: [32]byte{9, byte(n)}, Expires: b.wall + 1000}
		if e := b.member(c); e.Refusal != nil {
			t.Fatalf("token %d: %+v", n, e.Refusal)
		}
	}
}

// The number of remembered used tokens is bounded.
func TestUsedTokensAreBounded(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	end := b.wall + 1_000_000
	for n := range maxUsedTokens + 5 {
		hash := [32]byte{1, byte(n >> 8), byte(n)}
		b.member(&command.TokenPut{Request: 7, Hash: hash, Expires: end - int64(n)})
		c := joining(0)
		c.Token = hash
		e := b.member(c)
		if e.Refusal != nil {
			t.Fatalf("%d: %+v", n, e.Refusal)
		}
		b.member(&command.MemberRemove{Request: 7, Nodes: ids(addedBy(e))})
	}
	if len(b.m.members.tokens) != maxUsedTokens {
		t.Fatalf("%d tokens are kept, want %d", len(b.m.members.tokens), maxUsedTokens)
	}
}

// tokenModel is the state of one token according to the rules.
type tokenModel struct {
	expires int64
	used    bool
}

// A token admits at most one node, whichever commands are repeated in whatever order.
func TestTokenModel(t *testing.T) {
	for seed := range testkit.ByForm[uint64](5, 30) {
		r := rand.New(rand.NewPCG(seed, 8))
		b := newBroker(t)
		b.noTwin = seed%5 != 0
		model := map[byte]*tokenModel{}
		admitted := map[byte]int{}
		var puts []*command.TokenPut
		for range 150 {
			n := byte(1 + r.IntN(4))
			switch r.IntN(6) {
			case 0: // create a new token
				n = byte(1 + len(model))
				c := &command.TokenPut{Request: 7, Hash: [32]byte{n}, Expires: b.wall + 1 + r.Int64N(3000)}
				if len(model) < 200 {
					puts = append(puts, c)
					model[n] = &tokenModel{expires: c.Expires}
					b.member(c)
				}
			case 1:
				if len(puts) > 0 {
					b.member(puts[r.IntN(len(puts))])
				}
			case 2, 3:
				if len(model) > 0 {
					n = byte(1 + r.IntN(len(model)))
				}
				c := joining(n)
				c.Key = [32]byte{byte(1 + r.IntN(3)), n}
				x := model[n]
				want := x != nil && !x.used && x.expires > b.wall
				e := b.member(c)
				if e.Refusal != nil && e.Refusal.Condition == command.CondLimit {
					continue
				}
				if got := e.Refusal == nil && !e.Existed; got != want {
					t.Fatalf("seed %d: token %d let a node in: %v, want %v (%+v)", seed, n, got, want, e.Refusal)
				} else if got {
					x.used = true
					admitted[n]++
				}
			case 4:
				if members := b.m.Members(); members[len(members)-1].ID > 3 {
					b.member(&command.MemberRemove{Request: 7, Nodes: ids(members[3+r.IntN(len(members)-3)].ID)})
				}
			case 5:
				b.tick(int64(r.IntN(300)))
			}
		}
		for n, times := range admitted {
			if times > 1 {
				t.Errorf("seed %d: token %d let in %d nodes", seed, n, times)
			}
		}
		if len(admitted) < 3 || !slices.ContainsFunc(puts,
			func(c *command.TokenPut) bool { return model[c.Hash[0]].used && c.Expires > b.wall }) && seed == 0 {
			t.Errorf("seed %d: %d tokens were used; the test tests nothing", seed, len(admitted))
		}
	}
}
