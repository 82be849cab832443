package leaktest

import "testing"

func TestLeakIsFound(t *testing.T) {
	defer Check(t)()
	before, end := goroutines(), make(chan struct{})
	defer close(end)
	go func() { <-end }()
	if leaked(before, 0) == "" {
		t.Error("nothing is left")
	}
}
