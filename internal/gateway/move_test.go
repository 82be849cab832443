package gateway

import (
	"testing"
	"time"
)

func TestClientThatKeepsReturningMayStay(t *testing.T) {
	var counts moveCounts
	now := time.Unix(1, 0)
	for range maxMoves {
		if !counts.take("a", now) {
			t.Fatal("the client stays too early")
		}
	}
	if counts.take("a", now) {
		t.Error("the client is sent away again")
	}
	if !counts.take("b", now) || !counts.take("a", now.Add(movePeriod)) {
		t.Error("the count also holds for another client or period")
	}
}
