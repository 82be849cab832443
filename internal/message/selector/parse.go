package selector

import (
	"fmt"
	"slices"
	"unicode/utf8"
)

// Parse compiles the text of a selector in linear time. A text that has only white space matches every message
// (JMS 3.8.1). Any error is a *SyntaxError.
func Parse(text string) (*Selector, error) {
	prog, err := parse(text)
	if err != nil {
		return nil, err
	}
	return Decode(prog.appendTo(nil))
}

// CheckJMS returns a *SyntaxError if Parse would, or if the selector uses an extension that is an error in JMS:
// a list of numbers after IN, or a comparison of TRUE or FALSE with a number or string.
func CheckJMS(text string) error {
	_, err := parseAs(text, true)
	return err
}

// parser is a recursive-descent parser with one token of lookahead, which emits the postfix program as it goes.
// It keeps the first error and then sets the current token to tokenEnd, so that every loop ends.
type parser struct {
	text  string
	tok   token
	depth int
	err   *SyntaxError
	prog  program
	index map[name]uint64
	// strict refuses the extensions that CheckJMS lists.
	strict bool
}

// kind is the static type of an operand.
type kind uint8

const (
	kindName kind = iota // its type depends on the message
	kindNumber
	kindString
	kindBoolean
	kindCondition
)

// String describes the kind for an error message.
func (k kind) String() string {
	return [...]string{"a name", "a number", "a string", "TRUE or FALSE", "a condition"}[k]
}

func parse(text string) (program, error) { return parseAs(text, false) }

func parseAs(text string, strict bool) (program, error) {
	if len(text) > MaxLength {
		return program{}, syntaxError(text, 0, fmt.Sprintf("the selector has %d bytes; the limit is %d", len(text), MaxLength))
	}
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRuneInString(text[i:])
		if r == utf8.RuneError && n == 1 {
			return program{}, syntaxError(text, i, "not UTF-8")
		}
		i += n
	}
	p := &parser{text: text, strict: strict, index: make(map[name]uint64)}
	p.next()
	if p.err == nil && p.tok.kind == tokenEnd {
		p.emit(item{op: opTrue})
		p.emit(item{op: opCondition})
		return p.prog, nil
	}
	at := p.tok.at
	p.condition(p.or(), at)
	if p.err == nil && p.tok.kind != tokenEnd {
		p.expected("AND, OR or the end")
	}
	if p.err != nil {
		return program{}, p.err
	}
	return p.prog, nil
}

// next advances to the next token.
func (p *parser) next() {
	if p.err != nil {
		return
	}
	tok, err := scan(p.text, p.tok.end)
	if err != nil {
		p.err, p.tok = err, token{}
		return
	}
	p.tok = tok
}

func (p *parser) fail(at int, reason string) {
	if p.err == nil {
		p.err, p.tok = syntaxError(p.text, at, reason), token{}
	}
}

// expected fails at the current token.
func (p *parser) expected(what string) {
	p.fail(p.tok.at, "expected "+what+", found "+p.found())
}

// found describes the current token for an error message.
func (p *parser) found() string {
	if p.tok.kind == tokenEnd {
		return "the end"
	}
	s := p.text[p.tok.at:p.tok.end]
	if r := []rune(s); len(r) > 20 {
		s = string(r[:20]) + "…"
	}
	return s
}

// accept consumes the current token if it is the given word or symbol.
func (p *parser) accept(text string) bool {
	if !p.tok.is(text) {
		return false
	}
	p.next()
	return true
}

func (p *parser) need(text string) {
	if !p.accept(text) {
		p.expected(text)
	}
}

func (p *parser) emit(it item) { p.prog.items = append(p.prog.items, it) }

// condition converts the operand at offset at to a condition.
func (p *parser) condition(k kind, at int) {
	switch k {
	case kindNumber, kindString:
		p.fail(at, "expected a condition, found "+k.String())
	case kindName, kindBoolean:
		p.emit(item{op: opCondition})
	case kindCondition:
	}
}

// value converts the last operand to a value, and returns its new kind.
func (p *parser) value(k kind) kind {
	if k == kindCondition {
		p.emit(item{op: opValue})
		return kindBoolean
	}
	return k
}

// number fails unless the operand at offset at can be a number. what names the operator for the error message.
func (p *parser) number(k kind, at int, what string) {
	if k != kindName && k != kindNumber {
		p.fail(at, what+" needs numbers, found "+k.String())
	}
}

// or parses: and { OR and }.
func (p *parser) or() kind {
	return p.chain("OR", opOrTest, opOr, p.and)
}

// and parses: not { AND not }.
func (p *parser) and() kind {
	return p.chain("AND", opAndTest, opAnd, p.not)
}

func (p *parser) chain(word string, test, join op, side func() kind) kind {
	at := p.tok.at
	k := side()
	for p.tok.is(word) {
		p.condition(k, at)
		p.emit(item{op: test})
		p.next()
		at = p.tok.at
		p.condition(side(), at)
		p.emit(item{op: join})
		k = kindCondition
	}
	return k
}

// not parses: { NOT } predicate.
func (p *parser) not() kind {
	n := 0
	for p.accept("NOT") {
		n++
	}
	at := p.tok.at
	k := p.predicate()
	if n > 0 {
		p.condition(k, at)
		k = kindCondition
	}
	if n%2 != 0 {
		p.emit(item{op: opNot})
	}
	return k
}

// predicate parses a sum, optionally followed by a comparison, IS NULL, BETWEEN, IN or LIKE.
func (p *parser) predicate() kind {
	at := p.tok.at
	k := p.sum()
	if p.tok.kind == tokenSymbol {
		return p.comparison(k, at)
	}
	word := p.tok
	if word.is("IS") {
		p.next()
		not := p.accept("NOT")
		p.need("NULL")
		return p.namePredicate(k, at, "IS NULL", not, item{op: opIsNull})
	}
	not := p.accept("NOT")
	switch {
	case p.accept("BETWEEN"):
		return p.between(k, at, not)
	case p.accept("IN"):
		return p.namePredicate(k, at, "IN", not, p.list(k))
	case p.accept("LIKE"):
		return p.namePredicate(k, at, "LIKE", not, p.like())
	case not:
		p.expected("BETWEEN, IN or LIKE")
	}
	return k
}

// namePredicate emits an IS NULL, IN or LIKE, whose left operand must be a name.
func (p *parser) namePredicate(k kind, at int, what string, not bool, it item) kind {
	if k != kindName {
		p.fail(at, what+" needs a name, found "+k.String())
	}
	p.emit(it)
	switch {
	case not && it.op == opIsNull:
		p.emit(item{op: opNot})
	case not:
		p.emit(item{op: opNotTyped})
	}
	return kindCondition
}

// comparisons maps the symbols to their operations.
var comparisons = [...]struct {
	symbol string
	op     op
}{{"=", opEqual}, {"<>", opNotEqual}, {"<", opLess}, {"<=", opLessOrEqual}, {">", opGreater}, {">=", opGreaterOrEqual}}

func (p *parser) comparison(k kind, at int) kind {
	for _, c := range comparisons {
		if !p.accept(c.symbol) {
			continue
		}
		k = p.value(k)
		rightAt := p.tok.at
		right := p.value(p.sum())
		if c.op != opEqual && c.op != opNotEqual {
			p.number(k, at, c.symbol)
			p.number(right, rightAt, c.symbol)
		}
		if p.strict && k == kindBoolean && (right == kindNumber || right == kindString) {
			p.fail(rightAt, "JMS cannot compare TRUE or FALSE with "+right.String())
		}
		p.bareIDs()
		p.emit(item{op: c.op})
		return kindCondition
	}
	return k
}

// bareIDs applies bareID if the last two operands are a string and JMSMessageID or JMSCorrelationID.
func (p *parser) bareIDs() {
	n := len(p.prog.items)
	if n < 2 {
		return
	}
	a, b := &p.prog.items[n-2], &p.prog.items[n-1]
	switch {
	case p.isID(*a) && b.op == opString:
		b.text = bareID(b.text)
	case p.isID(*b) && a.op == opString:
		a.text = bareID(a.text)
	}
}

func (p *parser) isID(it item) bool {
	if it.op != opName {
		return false
	}
	f := p.prog.names[it.bits].field
	return f == fieldJMSMessageID || f == fieldJMSCorrelationID
}

func (p *parser) between(k kind, at int, not bool) kind {
	p.number(p.value(k), at, "BETWEEN")
	at = p.tok.at
	p.number(p.sum(), at, "BETWEEN")
	p.need("AND")
	at = p.tok.at
	p.number(p.sum(), at, "BETWEEN")
	o := opBetween
	if not {
		o = opNotBetween
	}
	p.emit(item{op: o})
	return kindCondition
}

// list parses the list after IN. It holds strings or, as an extension of JMS, numbers.
func (p *parser) list(k kind) item {
	id := k == kindName && len(p.prog.items) > 0 && p.isID(p.prog.items[len(p.prog.items)-1])
	p.need("(")
	var it item
	for {
		at := p.tok.at
		switch {
		case p.tok.kind == tokenString:
			s := p.tok.text
			if id {
				s = bareID(s)
			}
			it.strings = append(it.strings, s)
			p.next()
		default:
			n, ok := p.signed()
			if !ok {
				p.expected("a string or a number")
				break
			}
			if p.strict {
				p.fail(at, "JMS allows only strings after IN: compare numbers with = and OR")
			}
			it.numbers = append(it.numbers, n)
		}
		if it.strings != nil && it.numbers != nil {
			p.fail(at, "the members of an IN list must be all strings or all numbers")
		}
		if !p.accept(",") {
			break
		}
	}
	if p.err == nil && !p.tok.is(")") {
		p.expected(`"," or ")"`)
	}
	p.next()
	it.op = opInNumbers
	if it.strings != nil {
		it.op = opInStrings
		slices.Sort(it.strings)
		it.strings = slices.Compact(it.strings)
	}
	return it
}

// like parses the pattern and the optional ESCAPE clause after LIKE.
func (p *parser) like() item {
	it := item{op: opLike, text: p.tok.text}
	at := p.tok.at
	if p.tok.kind != tokenString {
		p.expected("a pattern in single quotes")
		return it
	}
	p.next()
	if p.accept("ESCAPE") {
		r, n := utf8.DecodeRuneInString(p.tok.text)
		if p.tok.kind != tokenString || n == 0 || n != len(p.tok.text) || r == 0 {
			p.expected("one character in single quotes, the escape character")
			return it
		}
		it.bits = uint64(r)
		p.next()
	}
	if _, fault := newPattern(it.text, rune(it.bits)); fault != "" {
		p.fail(at, fault)
	}
	return it
}
