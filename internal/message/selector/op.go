package selector

// op is an operation of the parsed form, which is a postfix program (docs/format/selector.md). Operations work
// on a stack of values and conditions. A condition is true, false or unknown.
type op byte

const (
	// These push a value.
	opName    op = 1
	opInteger op = 2
	opFloat   op = 3
	opString  op = 4
	opTrue    op = 5
	opFalse   op = 6

	// These compute a value from one or two values.
	opAdd      op = 8
	opSubtract op = 9
	opMultiply op = 10
	opDivide   op = 11
	opNegate   op = 12
	opPlus     op = 13

	// These compute a condition from one, two or three values.
	opEqual          op = 16
	opNotEqual       op = 17
	opLess           op = 18
	opLessOrEqual    op = 19
	opGreater        op = 20
	opGreaterOrEqual op = 21
	opBetween        op = 22
	opNotBetween     op = 23
	opInStrings      op = 24
	opInNumbers      op = 25
	opLike           op = 26
	opIsNull         op = 27

	// These combine conditions. A test comes between the two operands of an AND or OR, and skips the second if
	// the first decides the result.
	opNot     op = 32
	opAndTest op = 33
	opAnd     op = 34
	opOrTest  op = 35
	opOr      op = 36
	// opNotTyped follows an IN or a LIKE. It works like opNot, but yields false if the value has the wrong
	// type.
	opNotTyped op = 37

	// opValue converts a condition to a value, and opCondition does the reverse.
	opValue     op = 40
	opCondition op = 41
)

// cond is a truth value of SQL's three-valued logic. The constants are ordered so that AND is the minimum and
// OR the maximum.
type cond uint8

const (
	condFalse cond = iota
	condUnknown
	condTrue
)

// item is an operation of a program with its operands.
type item struct {
	op op
	// bits holds an integer, the bits of a float, the index of a name, or a pattern's escape character (0 if it
	// has none).
	bits uint64
	// text is a string or a pattern.
	text string
	// strings and numbers are the members of an IN list; numbers are opInteger and opFloat items.
	strings []string
	numbers []item
}

// program is a parsed selector before it is encoded.
type program struct {
	names []name
	items []item
}
