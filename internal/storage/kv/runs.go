package kv

import (
	"encoding/binary"
	"strings"
)

// minRun is the least number of consecutive deletions that are written as one range. A range costs Pebble's readers
// more than a single deletion does.
const minRun = 32

// deletedRun returns how many changes at the start of sorted delete consecutive numbers under one of the prefixes.
func deletedRun(sorted []sortKey, prefixes [][]byte) int {
	first := sorted[0].key
	stem := len(first) - 8
	numbered := false
	for _, prefix := range prefixes {
		numbered = numbered || stem >= len(prefix) && first[:len(prefix)] == string(prefix)
	}
	if !numbered {
		return 0
	}
	number, n := numberOf(first), 0
	for ; n < len(sorted); n++ {
		c := sorted[n]
		if !c.deleted || len(c.key) != len(first) || !strings.HasPrefix(c.key, first[:stem]) ||
			numberOf(c.key) != number+uint64(n) {
			break
		}
	}
	return n
}

// numberOf is the number in the last 8 bytes of a key.
func numberOf(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[len(key)-8:])) }
