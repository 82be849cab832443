package reference

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the histories make much garbage beside a small heap
	m.Run()
}
