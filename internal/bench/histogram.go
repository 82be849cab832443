package bench

import (
	"math"
	"math/bits"
	"sync/atomic"
)

// A histogram has 2^precision buckets for each power of two, as Tene's HdrHistogram does. Its error is below 1%
// for values of up to valueBits bits, which is 19 hours in µs.
const (
	precision = 7
	valueBits = 36
)

// histogram counts non-negative values. The zero value is ready to use, and it is safe for concurrent use.
type histogram struct {
	buckets    [(valueBits - precision + 1) << precision]atomic.Int64
	count, max atomic.Int64
}

func (h *histogram) add(v int64) {
	v = min(max(v, 0), 1<<valueBits-1)
	shift := max(0, bits.Len64(uint64(v))-precision-1)
	h.buckets[shift<<precision+int(v>>shift)].Add(1)
	h.count.Add(1)
	for most := h.max.Load(); v > most && !h.max.CompareAndSwap(most, v); {
		most = h.max.Load()
	}
}

// quantile returns the q-quantile, for q from 0 to 1. It rounds up to the end of a bucket.
func (h *histogram) quantile(q float64) int64 {
	left := int64(math.Ceil(q * float64(h.count.Load())))
	for i := range h.buckets {
		if left -= h.buckets[i].Load(); left <= 0 {
			shift := max(0, i>>precision-1)
			return min(int64(i-shift<<precision+1)<<shift-1, h.max.Load())
		}
	}
	return h.max.Load()
}
