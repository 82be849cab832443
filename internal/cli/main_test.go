package cli

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // each command line builds the tree of commands again
	m.Run()
}
