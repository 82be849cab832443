// Package message reads and writes the stored message. Whichever protocol carried it, a message is stored as the
// sections of AMQP 1.0 (OASIS AMQP 1.0 3.2), in the AMQP type system (part 1). Frames and performatives are in package
// amqp, which builds them with [Reader] and [ListWriter].
//
// The replicated state depends on this package, so it is as deterministic as the state: it does no I/O, reads no clock,
// starts no goroutine and never iterates over a Go map.
//
// # Decoding and encoding
//
//   - Input never causes a panic, or an allocation of a size that it merely declares. [ParseSections] and the Decode
//     functions run under a budget of elements, bytes and nesting depth ([Limits]).
//   - Malformed input yields a [*DecodeError].
//   - Every encoding that the specification allows is accepted, with numeric or symbolic descriptors. The Append
//     functions write the smallest encoding, without trailing absent fields.
//   - Whatever is written can be read: strings are made valid UTF-8, and symbols ASCII.
//
// # Reading in place
//
// The state and selectors read a few values of a message that was validated when it arrived. [SplitHead], [Encoded] and
// [Cursor] find these values by their sizes, without validating or allocating, and treat a malformed value as missing.
// Their results, and the bytes that [MapBuilder] and [MergeOverlay] write, decide what a log replays to. They must not
// change for any input, valid or not, except under a new feature level.
//
// # Ownership
//
// Decoded []byte values and section ranges alias the input, so a caller that keeps one must copy it. Strings and
// symbols are copies.
//
// # Values
//
// A field or body of any type is a Go any:
//
//	null            nil                         char        Char
//	boolean         bool                        timestamp   Timestamp
//	ubyte … ulong   uint8 uint16 uint32 uint64  uuid        UUID
//	byte … long     int8 int16 int32 int64      binary      []byte
//	float, double   float32 float64             string      string
//	decimal32…128   Decimal32 64 128            symbol      Symbol
//	list            List                        map         Map
//	array           Array                       described   *Described
//
// [AppendValue] also accepts an int, which it writes as a long, and a [Composite].
package message
