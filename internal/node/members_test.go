package node

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// An operator who sees five voters must be able to stop any two.
func TestNewVotersAreShownOnceTheChangeHasEnded(t *testing.T) {
	c := state.Configuration{Voters: []command.NodeID{1, 2, 3, 4, 5}, Outgoing: []command.NodeID{1, 2, 3}}
	if old, added := roleOf(settledRole(&c, 3)), roleOf(settledRole(&c, 4)); old != "voter" || added != "learner" {
		t.Errorf("during the change, node 3 is a %s and node 4 a %s", old, added)
	}
	c.Outgoing = nil
	if added := roleOf(settledRole(&c, 4)); added != "voter" {
		t.Errorf("after the change, node 4 is a %s", added)
	}
}
