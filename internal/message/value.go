package message

// Opt is an optional field for which the specification has no default. V is valid only if Set is true, so the
// zero Opt is an absent field. Unlike a pointer, it lets frames on the hot path decode without allocating.
type Opt[T any] struct {
	V   T
	Set bool
}

// Some returns an Opt that is set to v.
func Some[T any](v T) Opt[T] { return Opt[T]{V: v, Set: true} }

// Or returns the value if it is set, and def otherwise.
func (o Opt[T]) Or(def T) T {
	if o.Set {
		return o.V
	}
	return def
}

// Symbol is an ASCII name from a fixed vocabulary (AMQP 1.0 1.6.21).
type Symbol string

// Char is one Unicode code point (1.6.16).
type Char rune

// Timestamp is milliseconds since the Unix epoch, possibly negative (1.6.17).
type Timestamp int64

// UUID is the 16 bytes of RFC 4122 in network order (1.6.18).
type UUID [16]byte

// Decimal32 is an IEEE 754-2008 decimal32 in its wire encoding (1.6.13). This package does no arithmetic on
// decimals.
type Decimal32 [4]byte

// Decimal64 is an IEEE 754-2008 decimal64 in its wire encoding (1.6.14).
type Decimal64 [8]byte

// Decimal128 is an IEEE 754-2008 decimal128 in its wire encoding (1.6.15).
type Decimal128 [16]byte

// List is a sequence of values of any types (1.6.22).
type List []any

// Pair is one entry of a Map.
type Pair struct {
	Key, Value any
}

// Map is a map with its entries in wire order (1.6.23). The specification forbids duplicate keys, but decoding
// keeps them and leaves them to the caller. A nil Map is an absent field, which differs from an empty map.
type Map []Pair

// Lookup returns the first value whose key is a symbol or string equal to name.
func (m Map) Lookup(name string) (any, bool) {
	for i := range m {
		switch k := m[i].Key.(type) {
		case Symbol:
			if string(k) == name {
				return m[i].Value, true
			}
		case string:
			if k == name {
				return m[i].Value, true
			}
		}
	}
	return nil, false
}

// Type identifies a primitive type by its widest constructor (1.6), so all encodings of a type have the same
// Type.
type Type uint8

// The primitive types.
const (
	TypeNull       Type = 0x40
	TypeBoolean    Type = 0x56
	TypeUbyte      Type = 0x50
	TypeUshort     Type = 0x60
	TypeUint       Type = 0x70
	TypeUlong      Type = 0x80
	TypeByte       Type = 0x51
	TypeShort      Type = 0x61
	TypeInt        Type = 0x71
	TypeLong       Type = 0x81
	TypeFloat      Type = 0x72
	TypeDouble     Type = 0x82
	TypeDecimal32  Type = 0x74
	TypeDecimal64  Type = 0x84
	TypeDecimal128 Type = 0x94
	TypeChar       Type = 0x73
	TypeTimestamp  Type = 0x83
	TypeUUID       Type = 0x98
	TypeBinary     Type = 0xb0
	TypeString     Type = 0xb1
	TypeSymbol     Type = 0xb3
	TypeList       Type = 0xd0
	TypeMap        Type = 0xd1
	TypeArray      Type = 0xf0
)

// Array is a sequence of values of one type (1.6.24). Each item has the Go type that corresponds to Type. If
// Descriptor is not nil, it applies to every item, and Items holds the values without it.
type Array struct {
	Type       Type
	Descriptor any
	Items      []any
}

// Symbols returns an Array of symbols.
func Symbols(names ...Symbol) Array {
	a := Array{Type: TypeSymbol, Items: make([]any, len(names))}
	for i, n := range names {
		a.Items[i] = n
	}
	return a
}

// Ulongs returns an Array of ulongs.
func Ulongs(values ...uint64) Array {
	a := Array{Type: TypeUlong, Items: make([]any, len(values))}
	for i, v := range values {
		a.Items[i] = v
	}
	return a
}

// Uint64 converts a non-negative integer of any AMQP type, for callers that accept whichever type a client
// chose. It reports false for any other value.
func Uint64(v any) (uint64, bool) {
	switch x := v.(type) {
	case uint64:
		return x, true
	case uint32:
		return uint64(x), true
	case uint16:
		return uint64(x), true
	case uint8:
		return uint64(x), true
	case int64:
		return uint64(x), x >= 0
	case int32:
		return uint64(x), x >= 0
	case int16:
		return uint64(x), x >= 0
	case int8:
		return uint64(x), x >= 0
	}
	return 0, false
}

// Described is a value with a descriptor (1.2), which is usually a uint64 or a Symbol. It results from decoding
// a described value in a position that allows any type.
type Described struct {
	Descriptor any
	Value      any
}

// Composite is a described type that encodes itself, such as a performative or a delivery state of the protocol.
type Composite interface {
	// AppendAMQP appends the descriptor and the value.
	AppendAMQP(dst []byte) []byte
}
