package datadir_test

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the many starts create much short-lived garbage
	m.Run()
}
