package message

// Syms reads a field that is an array of symbols or a single symbol (AMQP 1.0 1.4). It returns an empty slice for an
// empty array, and nil if the field is absent.
func (r *Reader) Syms(l *ListReader, field string) []Symbol {
	c, ok := r.next(l)
	if !ok {
		return nil
	}
	switch c {
	case 0xa3, 0xb3:
		r.Charge(1, 16)
		return []Symbol{r.symbol(c)}
	case 0xe0, 0xf0:
	default:
		r.Mistyped(l, field)
		return nil
	}
	r.enter()
	count, end := r.compound(c, 0)
	if r.err != nil {
		return nil
	}
	outer := r.inside(end)
	code := r.byte()
	// The element type of an empty array does not matter.
	if count > 0 && code != 0xa3 && code != 0xb3 {
		r.Mistyped(l, field)
	}
	// Each symbol takes at least one byte. Reject a larger count before allocating for it.
	if uint64(count) > uint64(r.end-r.off) {
		r.Fail(l.name + "." + field + " counts more symbols than it holds")
	}
	r.Charge(count, 16*int(count))
	var s []Symbol
	if r.err == nil {
		s = make([]Symbol, 0, count)
	}
	for i := uint32(0); i < count && r.err == nil; i++ {
		s = append(s, r.symbol(code))
	}
	r.outside(outer)
	return s
}

// NeedSyms is Syms for a mandatory field.
func (r *Reader) NeedSyms(l *ListReader, field string) []Symbol {
	s := r.Syms(l, field)
	if s == nil {
		r.missing(l, field)
	}
	return s
}

// Map reads a map with keys and values of any type, or returns nil if the field is absent.
func (r *Reader) Map(l *ListReader, field string) Map {
	c, ok := r.next(l)
	if !ok {
		return nil
	}
	if c != 0xc1 && c != 0xd1 {
		r.Mistyped(l, field)
		return nil
	}
	return r.mapOf(c)
}

// Any reads a field of any type, or returns nil if it is absent.
func (r *Reader) Any(l *ListReader, _ string) any {
	c, ok := r.next(l)
	if !ok {
		return nil
	}
	return r.valueOf(c)
}

// Described reads the descriptor of a field that is a composite, and reports false if the field is absent.
func (r *Reader) Described(l *ListReader, field string, names Descriptors) (uint64, bool) {
	c, ok := r.next(l)
	if !ok {
		return 0, false
	}
	if c != 0x00 {
		r.Mistyped(l, field)
		return 0, false
	}
	code := r.descriptor(names)
	return code, r.err == nil
}

// OpenMap begins a field that is a map, and reports false if it is absent or malformed. The keys and values are read in
// turn as the fields of entries, followed by CloseMap. Each is charged elementBytes of the memory budget.
func (r *Reader) OpenMap(l *ListReader, field string, elementBytes int) (entries ListReader, ok bool) {
	c, ok := r.next(l)
	if !ok {
		return entries, false
	}
	if c != 0xc1 && c != 0xd1 {
		r.Mistyped(l, field)
		return entries, false
	}
	r.enter()
	count, end := r.compound(c, 1)
	if count%2 != 0 {
		r.Fail("a map with an odd count")
	}
	r.Charge(count, elementBytes*int(count))
	if r.err != nil {
		return entries, false
	}
	return ListReader{name: l.name, left: count, outer: r.inside(end)}, true
}

// CloseMap ends a map that OpenMap began. The Reader fails if bytes of the map are left.
func (r *Reader) CloseMap(entries *ListReader) { r.outside(entries.outer) }
