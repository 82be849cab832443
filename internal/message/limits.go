package message

// MaxDepth bounds the nesting of lists, maps, arrays and descriptors in everything that is decoded, skipped
// or validated.
const MaxDepth = 32

// The limits that stand for a zero field of Limits.
const (
	DefaultMaxElements = 1 << 17
	DefaultMaxBytes    = 8 << 20
)

// Limits is the budget of one decode (one frame, one message, one value). A zero field stands for its default.
type Limits struct {
	// MaxElements bounds the values in lists, maps and arrays, those without width included. Where nothing is built
	// (ParseSections) only those without width count: the others are bounded by the bytes that they take.
	MaxElements int
	// MaxBytes bounds the memory, estimated, that the decoded values take beyond the bytes that they alias.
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
