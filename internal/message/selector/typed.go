package selector

// NOT IN and NOT LIKE compare their value with strings, or with numbers, and JMS makes a comparison of unlike types
// false. Up to feature level 2 they were a plain NOT of IN and LIKE, which selects values of the wrong type. Such
// untyped forms stay valid and keep that meaning.

// Typed reports whether the form has an operation that feature levels 1 and 2 do not know.
func (s *Selector) Typed() bool { return len(s.typed) > 0 }

// AppendUntyped appends the form that feature levels 1 and 2 have for the same text.
func (s *Selector) AppendUntyped(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, s.form...)
	for _, at := range s.typed {
		dst[start+at] = byte(opNot)
	}
	return dst
}

// notTyped compiles the negation of the IN or LIKE that was compiled last.
func (c *compiler) notTyped(previous op) {
	if previous != opInStrings && previous != opInNumbers && previous != opLike {
		c.r.Failf("a typed NOT that follows no IN or LIKE")
		return
	}
	s := c.s
	s.typed = append(s.typed, len(s.form)-c.r.Len()-1)
	c.pop(true)
	c.pushCond(instr{op: opNotTyped, a: s.code[len(s.code)-1].a, index: int32(previous)})
}

// notTyped negates found, which is the result of the IN or LIKE operation "of" for v. It returns false if v has
// the wrong type.
func notTyped(found cond, of op, v *value) cond {
	switch {
	case found != condFalse:
		return condTrue - found
	case of == opInNumbers:
		return condOf(v.number())
	}
	return condOf(v.kind >= typeString)
}
