package message

import "bytes"

// CloneMap returns a copy of m that shares no byte slice with it.
func CloneMap(m Map) Map {
	if m == nil {
		return nil
	}
	c := make(Map, len(m))
	for i := range m {
		c[i] = Pair{Key: CloneValue(m[i].Key), Value: CloneValue(m[i].Value)}
	}
	return c
}

// CloneValue returns a copy of v that shares no byte slice with it, so that a decoded value can outlive its
// buffer. A Composite is not copied; decoded values never contain one.
func CloneValue(v any) any {
	switch x := v.(type) {
	case []byte:
		return bytes.Clone(x)
	case List:
		return List(cloneItems(x))
	case Map:
		return CloneMap(x)
	case Array:
		return Array{Type: x.Type, Descriptor: CloneValue(x.Descriptor), Items: cloneItems(x.Items)}
	case *Described:
		return &Described{Descriptor: CloneValue(x.Descriptor), Value: CloneValue(x.Value)}
	}
	return v
}

func cloneItems(items []any) []any {
	if items == nil {
		return nil
	}
	c := make([]any, len(items))
	for i := range items {
		c[i] = CloneValue(items[i])
	}
	return c
}
