package message

// MaxDepth limits the nesting of lists, maps, arrays and descriptors in any value that is decoded, skipped or
// validated.
const MaxDepth = 32

// The defaults for the fields of Limits.
const (
	DefaultMaxElements = 1 << 17
	DefaultMaxBytes    = 8 << 20
)

// Limits is the budget for decoding one frame, message or value. A zero field selects its default.
type Limits struct {
	// MaxElements limits the number of values in lists, maps and arrays. ParseSections and SkipValue build no
	// values, so they count only zero-width array elements and the fields of the header and properties. The
	// size of the input already limits all others.
	MaxElements int
	// MaxBytes limits the estimated memory of the decoded values, not counting input that they alias.
	MaxBytes int
}

func (l Limits) maxElements() int {
	if l.MaxElements == 0 {
		return DefaultMaxElements
	}
	return l.MaxElements
}

func (l Limits) maxBytes() int {
	if l.MaxBytes == 0 {
		return DefaultMaxBytes
	}
	return l.MaxBytes
}
