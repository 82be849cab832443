package demo

import (
	"slices"
	"testing"
)

func TestOrderCountsAsLostOnlyIfNoWorkerCanHaveIt(t *testing.T) {
	c := NewChecker(1, 2)
	order := func(n int) OrderID { return OrderID{Number: n} }
	for n := 1; n <= 6; n++ {
		c.Sending(order(n))
		c.Sent(order(n), Done)
	}
	c.Received(0, order(1), 1) // a worker is still busy with it
	c.Received(1, order(2), 1)
	c.Decided(order(2), Unknown)
	c.Received(1, order(5), 1)
	c.Decided(order(5), Done)
	suspects := c.Overtaken()
	if want := []OrderID{order(4), order(3), order(1)}; !slices.Equal(suspects, want) {
		t.Fatalf("overtaken: %v, want %v", suspects, want)
	}
	c.Received(1, order(3), 1) // committed while the queue was being read
	c.Decided(order(3), Done)
	c.Absent(suspects)
	c.Absent(suspects)
	if lost := c.Counts().Lost; lost != 1 {
		t.Errorf("%d lost, want order 4 alone", lost)
	}
	c.Decided(order(4), Done) // with safety off, a new leader can bring an order back
	if lost := c.Counts().Lost; lost != 0 {
		t.Errorf("%d lost after all were committed", lost)
	}
}
