package selector

import (
	"bytes"
	"math"
	"math/bits"
	"strconv"
)

// maxDigits is the number of a decimal's digits that are converted exactly. Of the remaining digits, it only
// matters whether all are zero.
const maxDigits = 25

// ten19 is the largest power of ten that fits in 64 bits.
const ten19 = 10_000_000_000_000_000_000

// decimal converts an AMQP decimal to the nearest float. d has 4, 8 or 16 bytes in the binary encoding of IEEE
// 754-2008.
func decimal(d []byte) float64 {
	var f decimalParts
	var high, low uint64
	switch len(d) {
	case 4:
		f = splitDecimal(unsigned(d), 32, 8)
		f.exponent -= 101
		if f.coefficient < 10_000_000 {
			low = f.coefficient
		}
	case 8:
		f = splitDecimal(unsigned(d), 64, 10)
		f.exponent -= 398
		if f.coefficient < 10_000_000_000_000_000 {
			low = f.coefficient
		}
	default:
		f = splitDecimal(unsigned(d[:8]), 64, 14)
		f.exponent -= 6176
		high, low = bits.Div64(f.coefficient&(1<<49-1), unsigned(d[8:]), ten19)
		if f.coefficient >= 1<<49 || high >= 1_000_000_000_000_000 {
			high, low = 0, 0
		}
	}
	switch {
	case f.nan:
		return math.NaN()
	case f.infinite:
		low = 1
		f.exponent = math.MaxInt16
	}
	x := scaled(high, low, f.exponent)
	if f.negative {
		return -x
	}
	return x
}

// decimalParts are the parts of an encoded decimal. A coefficient with more digits than its type allows means
// zero.
type decimalParts struct {
	negative, infinite, nan bool
	exponent                int
	coefficient             uint64
}

// splitDecimal splits a word of size bits whose exponent has width bits. The exponent normally follows the sign
// bit. If the two bits after the sign are both set, the exponent follows them instead, and the coefficient has
// the implicit prefix 100 in binary.
func splitDecimal(word uint64, size, width uint) decimalParts {
	f := decimalParts{negative: word>>(size-1) != 0}
	top := word >> (size - 6) & 0x1f
	f.nan, f.infinite = top == 0x1f, top == 0x1e
	below := size - 1 - width
	if top>>3 == 3 {
		f.exponent = int(word >> (below - 2) & (1<<width - 1))
		f.coefficient = word&(1<<(below-2)-1) | 1<<below
		return f
	}
	f.exponent = int(word >> below & (1<<width - 1))
	f.coefficient = word & (1<<below - 1)
	return f
}

// scaled returns (high·10^19 + low)·10^exponent.
func scaled(high, low uint64, exponent int) float64 {
	var buf [64]byte
	b := buf[:0]
	if high > 0 {
		b = strconv.AppendUint(b, high, 10)
		for unit := uint64(ten19 / 10); unit > 0; unit /= 10 {
			b = append(b, '0'+byte(low/unit%10))
		}
	} else {
		b = strconv.AppendUint(b, low, 10)
	}
	if len(b) > maxDigits {
		more := bytes.Trim(b[maxDigits:], "0")
		exponent += len(b) - maxDigits
		b = b[:maxDigits]
		if len(more) > 0 {
			b = append(b, '1')
			exponent--
		}
	}
	switch size := len(b) + exponent; { // the number is below 10^size
	case b[0] == '0' || size < -330:
		return 0
	case size > 309:
		return math.Inf(1)
	case size == 309: // ParseFloat could report an overflow, and its error would allocate
		return float64(parseDigits(b, exponent-1) * 10)
	}
	return parseDigits(b, exponent)
}

// parseDigits returns digits·10^exponent.
func parseDigits(digits []byte, exponent int) float64 {
	b := strconv.AppendInt(append(digits, 'e'), int64(exponent), 10)
	f, _ := strconv.ParseFloat(string(b), 64) //nolint:errcheck // it is a number, and in range
	return f
}
