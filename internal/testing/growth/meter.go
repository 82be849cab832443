package growth

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"runtime/coverage"
)

// A meter returns the work that the process has done so far.
type meter func() uint64

// allocatedBytes is a meter that sees copies and sorted lists, also those that the standard library makes.
func allocatedBytes() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.TotalAlloc
}

// The sizes in bytes of the two headers that begin Go's counter data (internal/coverage/defs.go in its source).
const (
	fileHeaderBytes    = 32
	segmentHeaderBytes = 16
)

// executedBlocks is a meter that also sees loops which allocate nothing. It sums the coverage counters.
func executedBlocks() (sum uint64) {
	var out bytes.Buffer
	if err := coverage.WriteCounters(&out); err != nil {
		panic(err)
	}
	segment := out.Bytes()[fileHeaderBytes:]
	functions := binary.LittleEndian.Uint64(segment)
	tables := binary.LittleEndian.Uint32(segment[8:]) + binary.LittleEndian.Uint32(segment[12:])
	rest := segment[segmentHeaderBytes+tables:]
	next := func() uint64 {
		value, size := binary.Uvarint(rest)
		if size <= 0 {
			panic("the format of Go's coverage counters has changed")
		}
		rest = rest[size:]
		return value
	}
	for range functions {
		counters := next()
		next() // the package
		next() // the function
		for range counters {
			sum += next()
		}
	}
	return sum
}
