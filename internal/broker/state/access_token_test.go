package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// putTokens gives the user anna these API tokens, and returns them as they are stored.
func (b *testBroker) putTokens(tokens ...command.APIToken) []command.APIToken {
	anna := command.Subject{Name: "anna"}
	b.do(1, &command.AccessPut{Subject: anna, Revision: command.AnyRevision, Access: command.Access{Tokens: tokens}})
	stored, _ := b.m.Access(anna)
	if len(stored.Tokens) != len(tokens) {
		b.Fatalf("stored %+v", stored.Tokens)
	}
	return stored.Tokens
}

func TestTokenKeepsItsLifetimeThroughAWrongClock(t *testing.T) {
	b := newBroker(t)
	b.do(1, &command.UserPut{Rule: command.UserNew, Name: "anna"})
	early := b.putTokens(command.APIToken{Name: "early", Hash: [32]byte{1}, Expires: -hour})[0]
	right := b.wall
	b.wall += 72 * hour
	b.unconfirmed()
	tokens := b.putTokens(early, command.APIToken{Name: "late", Hash: [32]byte{2}, Expires: -hour})
	b.wall = right
	b.do(1, &command.SetTime{Wall: right})
	for _, token := range tokens {
		if left := b.m.TokenExpiry(token) - right; left != hour {
			t.Errorf("the token %s has %d ms left", token.Name, left)
		}
	}
}

func TestClockThatIsBehindTheLogRevivesNoToken(t *testing.T) {
	b := newBrokerAt(t, command.Level5)
	before := b.wall
	token := command.APIToken{Expires: before + hour}
	if !b.m.TokenIsValid(token, before) {
		t.Error("the token is not valid at first")
	}
	b.wall += hour
	b.tick(1)
	if b.m.TokenIsValid(token, before) {
		t.Error("the token is valid again")
	}
}
