package kv

import (
	"encoding/hex"
	"testing"
)

// TestGoldenAppliedKey: the key of the applied index keeps the bytes of docs/format/pebble.md.
func TestGoldenAppliedKey(t *testing.T) {
	if got, want := hex.EncodeToString(appendAppliedKey(nil, 0x0102)), "ffff610102"; got != want {
		t.Errorf("applied key:\n got %s\nwant %s", got, want)
	}
}
