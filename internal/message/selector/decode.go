package selector

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf8"
)

// maxStack limits the height of a program's stack. Each of the MaxDepth levels of parentheses adds at most six
// entries: the left operands of an OR, an AND, a sum and a product, and two operands of a BETWEEN.
const maxStack = 256

// instr is an operation on registers. Depending on the operation, each of a, b, c and dst indexes
// Selector.values or Selector.conds.
type instr struct {
	op           op
	a, b, c, dst int32
	// index selects the set, list of numbers or pattern of an IN or LIKE. For a short-circuit test it is the
	// instruction to jump to, and for opNotTyped the operation that is negated.
	index int32
}

// Decode builds a Selector from a copy of its parsed form. It is safe for any input, and uses memory in
// proportion to the input's size. Errors wrap ErrForm.
func Decode(b []byte) (*Selector, error) {
	if len(b) > MaxForm {
		return nil, formError("%d bytes; the limit is %d", len(b), MaxForm)
	}
	s := &Selector{form: slices.Clone(b)}
	r := newFormReader(s.form)
	if v := r.Byte(); r.Err() == nil && v != formVersion {
		return nil, formError("version %d; this release knows %d", v, formVersion)
	}
	s.decodeNames(&r)
	c := compiler{s: s, r: &r}
	for n := r.count(); n > 0 && r.Err() == nil; n-- {
		c.operation()
	}
	if r.End() == nil {
		c.finish()
	}
	if r.Err() != nil {
		return nil, r.Err()
	}
	return s, nil
}

// decodeNames reads the table of names. A name's position in the table is its register.
func (s *Selector) decodeNames(r *formReader) {
	s.names = r.count()
	seen := make(map[name]bool, s.names)
	for slot := int32(0); slot < int32(s.names) && r.Err() == nil; slot++ {
		n := name{field: field(r.Byte())}
		if n.field.keyed() {
			n.key = string(r.text())
		}
		if !n.field.valid() || seen[n] {
			r.Failf("name %d: field %d, which is unknown or repeated", slot, n.field)
			return
		}
		seen[n] = true
		s.wantName(n, slot)
	}
	byPlace := func(a, b fieldSlot) int {
		return cmp.Or(cmp.Compare(a.field.position(), b.field.position()), cmp.Compare(a.field, b.field))
	}
	slices.SortFunc(s.header, byPlace)
	slices.SortFunc(s.properties, byPlace)
	byName := func(a, b keySlot) int { return bytes.Compare([]byte(a.name), []byte(b.name)) }
	slices.SortFunc(s.application, byName)
	slices.SortFunc(s.annotations, byName)
}

func (s *Selector) wantName(n name, slot int32) {
	w := fieldSlot{n.field, slot}
	switch n.field {
	case fieldApplication:
		s.application = append(s.application, keySlot{n.key, slot})
	case fieldAnnotation:
		s.annotations = append(s.annotations, keySlot{n.key, slot})
	case fieldDeliveryCount, fieldJMSDeliveryCount, fieldJMSRedelivered:
		s.counts = append(s.counts, w)
	case fieldDurable, fieldJMSDeliveryMode, fieldPriority, fieldTTL, fieldFirstAcquirer:
		s.header = append(s.header, w)
	default:
		s.properties = append(s.properties, w)
	}
}

// entry is an element of the compiler's stack: the register of a value or condition. The number of constants is
// not known until the end, so an intermediate value has the provisional register -1 minus its stack position,
// which finish replaces.
type entry struct {
	register  int32
	condition bool
}

// test is a short-circuit test whose AND or OR has not been read yet.
type test struct {
	op     op
	at     int // index of its instruction
	height int // of the stack, including the left operand
}

// compiler turns the postfix program into instructions on registers, by running it on a stack of registers.
type compiler struct {
	s         *Selector
	r         *formReader
	stack     []entry
	tests     []test
	last      op  // the previous operation
	named     int // how many of the names have been used so far
	constants []value
	values    int // how many registers the intermediate values need
}

func (c *compiler) push(e entry) {
	if len(c.stack) == maxStack {
		c.r.Failf("more than %d values at once", maxStack)
		return
	}
	c.stack = append(c.stack, e)
}

// pop removes a value or a condition from the stack. It fails if that was pushed before the innermost open
// test.
func (c *compiler) pop(condition bool) int32 {
	floor := 0
	if n := len(c.tests); n > 0 {
		floor = c.tests[n-1].height
	}
	n := len(c.stack) - 1
	if n < floor || c.stack[n].condition != condition {
		c.r.Failf("an operation without its operands")
		return 0
	}
	e := c.stack[n]
	c.stack = c.stack[:n]
	return e.register
}

func (c *compiler) emit(in instr) { c.s.code = append(c.s.code, in) }

// valueRegister returns the register for the intermediate value that is pushed next, and condRegister does the
// same for a condition. Both derive it from the height of the stack, so deeper entries are not overwritten.
func (c *compiler) valueRegister() int32 {
	c.values = max(c.values, len(c.stack)+1)
	return -1 - int32(len(c.stack))
}

func (c *compiler) condRegister() int32 {
	if n := len(c.stack) + 1; n > len(c.s.conds) {
		c.s.conds = append(c.s.conds, make([]cond, n-len(c.s.conds))...)
	}
	return int32(len(c.stack))
}

func (c *compiler) constant(v value) {
	c.constants = append(c.constants, v)
	c.push(entry{register: int32(c.s.names + len(c.constants) - 1)})
}

// operation reads and compiles the next operation.
func (c *compiler) operation() {
	o, previous := op(c.r.Byte()), c.last
	c.last = o
	switch o {
	case opName:
		c.name()
	case opInteger, opFloat:
		c.constant(c.numeric(o))
	case opString:
		c.constant(value{kind: typeString, text: c.r.text()})
	case opTrue, opFalse:
		c.constant(valueOf(map[op]cond{opTrue: condTrue, opFalse: condFalse}[o]))
	case opAdd, opSubtract, opMultiply, opDivide:
		b, a := c.pop(false), c.pop(false)
		c.pushValue(instr{op: o, a: a, b: b})
	case opNegate, opPlus:
		c.pushValue(instr{op: o, a: c.pop(false)})
	case opEqual, opNotEqual, opLess, opLessOrEqual, opGreater, opGreaterOrEqual:
		b, a := c.pop(false), c.pop(false)
		c.pushCond(instr{op: o, a: a, b: b})
	case opBetween, opNotBetween:
		high := c.pop(false)
		low := c.pop(false)
		a := c.pop(false)
		c.pushCond(instr{op: o, a: a, b: low, c: high})
	case opInStrings, opInNumbers, opLike:
		index := c.operand(o)
		c.pushCond(instr{op: o, a: c.pop(false), index: index})
	case opIsNull, opCondition:
		c.pushCond(instr{op: o, a: c.pop(false)})
	case opNot:
		c.pushCond(instr{op: o, a: c.pop(true)})
	case opNotTyped:
		c.notTyped(previous)
	case opValue:
		c.pushValue(instr{op: o, a: c.pop(true)})
	case opAndTest, opOrTest:
		c.test(o)
	case opAnd:
		c.join(opAndTest, o)
	case opOr:
		c.join(opOrTest, o)
	default:
		c.r.Failf("operation %d, which is unknown", o)
	}
}

func (c *compiler) pushValue(in instr) {
	in.dst = c.valueRegister()
	c.emit(in)
	c.push(entry{register: in.dst})
}

func (c *compiler) pushCond(in instr) {
	in.dst = c.condRegister()
	c.emit(in)
	c.push(entry{register: in.dst, condition: true})
}

// name pushes a name. The table must list the names in the order of their first use, so that a selector has
// only one form.
func (c *compiler) name() {
	i := c.r.MinimalUint()
	if i >= uint64(c.s.names) || i > uint64(c.named) {
		c.r.Failf("name %d is unknown or used out of order", i)
		return
	}
	c.named = max(c.named, int(i)+1)
	c.push(entry{register: int32(i)})
}

func (c *compiler) numeric(o op) value {
	if o == opFloat {
		return value{kind: typeFloat, bits: c.r.float()}
	}
	return value{kind: typeInteger, bits: c.r.int()}
}

// operand reads the list of an IN or the pattern of a LIKE, and returns its index.
func (c *compiler) operand(o op) int32 {
	s := c.s
	switch o {
	case opInStrings:
		s.sets = append(s.sets, c.set())
		return int32(len(s.sets) - 1)
	case opInNumbers:
		var list []value
		for n := c.r.count(); n > 0 && c.r.Err() == nil; n-- {
			o := op(c.r.Byte())
			if o != opInteger && o != opFloat {
				c.r.Failf("a list of numbers with operation %d in it", o)
				break
			}
			list = append(list, c.numeric(o))
		}
		s.numbers = append(s.numbers, list)
		return int32(len(s.numbers) - 1)
	default:
		text, escape := c.r.text(), c.r.MinimalUint()
		if !utf8.Valid(text) || escape > utf8.MaxRune {
			c.r.Failf("a pattern that isn't UTF-8")
			return 0
		}
		p, fault := newPattern(string(text), rune(escape))
		if fault != "" {
			c.r.Failf("a pattern: %s", fault)
		}
		s.patterns = append(s.patterns, p)
		return int32(len(s.patterns) - 1)
	}
}

// set reads the strings of an IN list, which must be in ascending order.
func (c *compiler) set() [][]byte {
	var set [][]byte
	for n := c.r.count(); n > 0 && c.r.Err() == nil; n-- {
		text := c.r.text()
		if k := len(set); k > 0 && bytes.Compare(set[k-1], text) >= 0 {
			c.r.Failf("a list of strings that is not in ascending order")
		}
		set = append(set, text)
	}
	return set
}

// test compiles the short-circuit test between the operands of an AND or OR. The left operand stays on the
// stack.
func (c *compiler) test(o op) {
	a := c.pop(true)
	c.push(entry{register: a, condition: true})
	c.tests = append(c.tests, test{o, len(c.s.code), len(c.stack)})
	c.emit(instr{op: o, a: a})
}

// join compiles the AND or OR that closes the innermost test, and sets that test's jump target.
func (c *compiler) join(want, o op) {
	n := len(c.tests) - 1
	if n < 0 || c.tests[n].op != want || len(c.stack) != c.tests[n].height+1 {
		c.r.Failf("a join without its test")
		return
	}
	t := c.tests[n]
	b := c.pop(true)
	c.tests = c.tests[:n]
	a := c.pop(true)
	c.pushCond(instr{op: o, a: a, b: b})
	c.s.code[t.at].index = int32(len(c.s.code))
}

// finish checks that one condition is left, and gives the registers their final numbers.
func (c *compiler) finish() {
	s := c.s
	if len(c.stack) != 1 || !c.stack[0].condition || len(c.tests) != 0 || c.named != s.names {
		c.r.Failf("the program does not yield exactly one condition")
	}
	if c.r.Err() != nil {
		return
	}
	s.constants = len(c.constants)
	first := s.names + s.constants
	s.values = make([]value, first+c.values)
	copy(s.values[s.names:], c.constants)
	for i := len(s.code) - 1; i >= 0; i-- {
		in := &s.code[i]
		for _, register := range [...]*int32{&in.a, &in.b, &in.c, &in.dst} {
			if *register < 0 {
				*register = int32(first) - 1 - *register
			}
		}
		// If a test jumps to a test of the same kind on the same register, that one would jump too. Use its
		// target, so that a long chain of ORs or ANDs ends in one step.
		if n := int(in.index); (in.op == opAndTest || in.op == opOrTest) && n < len(s.code) && s.code[n].op == in.op && s.code[n].a == in.a {
			in.index = s.code[n].index
		}
	}
}
