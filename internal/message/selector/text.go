package selector

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxText is the length in bytes at which Text cuts its result, and each part of it.
const maxText = 2000

// Text writes a parsed form as a selector for people to read. It is equivalent to the original, but may differ in
// spacing, parentheses and the spelling of names. A long one is cut, and ends with "…". Errors wrap ErrForm.
func Text(form []byte) (string, error) {
	if _, err := Decode(form); err != nil {
		return "", err
	}
	p := printer{r: newFormReader(form[1:])}
	for n := p.r.count(); n > 0; n-- {
		x := name{field: field(p.r.Byte())}
		if x.field.keyed() {
			x.key = string(p.r.text())
		}
		p.names = append(p.names, shorten(x.text()))
	}
	for n := p.r.count(); n > 0; n-- {
		p.operation(op(p.r.Byte()))
	}
	return p.pop(bindsOr), nil
}

// binding is how tightly an operator holds its operands.
type binding uint8

const (
	bindsOr binding = iota
	bindsAnd
	bindsNot
	bindsComparison
	bindsSum
	bindsProduct
	bindsSign
	bindsAtom
)

// phrase is a part of the text. negated, if not empty, is its negation without a leading NOT.
type phrase struct {
	text, negated string
	binds         binding
}

var infixes = map[op]phrase{
	opAdd: {text: "+", binds: bindsSum}, opSubtract: {text: "-", binds: bindsSum},
	opMultiply: {text: "*", binds: bindsProduct}, opDivide: {text: "/", binds: bindsProduct},
	opAnd: {text: "AND", binds: bindsAnd}, opOr: {text: "OR", binds: bindsOr},
}

var comparisonSymbols = map[op]string{
	opEqual: "=", opNotEqual: "<>", opLess: "<", opLessOrEqual: "<=", opGreater: ">", opGreaterOrEqual: ">=",
}

// printer runs a valid postfix program on a stack of phrases.
type printer struct {
	r     formReader
	names []string
	stack []phrase
}

func (p *printer) push(binds binding, words ...string) {
	p.stack = append(p.stack, phrase{text: shorten(strings.Join(words, " ")), binds: binds})
}

// pop returns the top phrase, in parentheses if it binds less tightly than least.
func (p *printer) pop(least binding) string {
	top := p.stack[len(p.stack)-1]
	p.stack = p.stack[:len(p.stack)-1]
	if top.binds < least {
		return "(" + top.text + ")"
	}
	return top.text
}

func (p *printer) operation(o op) {
	switch o {
	case opName, opInteger, opFloat, opString, opTrue, opFalse:
		p.push(bindsAtom, p.atom(o))
	case opAdd, opSubtract, opMultiply, opDivide, opAnd, opOr:
		infix := infixes[o]
		right, left := p.pop(infix.binds+1), p.pop(infix.binds)
		p.push(infix.binds, left, infix.text, right)
	case opNegate, opPlus:
		p.push(bindsSign, map[op]string{opNegate: "-", opPlus: "+"}[o]+p.pop(bindsAtom))
	case opEqual, opNotEqual, opLess, opLessOrEqual, opGreater, opGreaterOrEqual:
		right, left := p.pop(bindsSum), p.pop(bindsSum)
		p.push(bindsComparison, left, comparisonSymbols[o], right)
	case opBetween, opNotBetween:
		high := p.pop(bindsSum)
		low := p.pop(bindsSum)
		value := p.pop(bindsSum)
		p.push(bindsComparison, value, map[op]string{opBetween: "BETWEEN", opNotBetween: "NOT BETWEEN"}[o], low, "AND", high)
	case opInStrings, opInNumbers, opLike:
		value, test := p.pop(bindsSum), p.test(o)
		p.push(bindsComparison, value, test)
		p.stack[len(p.stack)-1].negated = value + " NOT " + test
	case opIsNull:
		value := p.pop(bindsSum)
		p.push(bindsComparison, value, "IS NULL")
		p.stack[len(p.stack)-1].negated = value + " IS NOT NULL"
	case opNot, opNotTyped:
		// NOT x IN (…) differs from x NOT IN (…) for a value of the wrong type.
		negated := p.stack[len(p.stack)-1].negated
		if operand := p.pop(bindsSum); o == opNotTyped || strings.HasSuffix(negated, " IS NOT NULL") {
			p.push(bindsComparison, negated)
		} else {
			p.push(bindsNot, "NOT", operand)
		}
	case opAndTest, opOrTest, opValue, opCondition: // these have no spelling in the text
	}
}

func (p *printer) atom(o op) string {
	switch o {
	case opName:
		return p.names[p.r.MinimalUint()]
	case opInteger:
		return strconv.FormatInt(int64(p.r.int()), 10)
	case opFloat:
		text := strconv.FormatFloat(math.Float64frombits(p.r.float()), 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return text
	case opString:
		text := p.r.text()
		if !utf8.Valid(text) {
			return fmt.Sprintf("'ID:AMQP_BINARY:%X'", text)
		}
		return quote(string(text), "'")
	case opTrue:
		return "TRUE"
	default:
		return "FALSE"
	}
}

// test reads the operands of an IN or a LIKE, and returns what follows its value.
func (p *printer) test(o op) string {
	if o == opLike {
		text := "LIKE " + p.atom(opString)
		if escape := p.r.MinimalUint(); escape != 0 {
			text += " ESCAPE " + quote(string(rune(escape)), "'")
		}
		return text
	}
	members := make([]string, p.r.count())
	for i := range members {
		if o == opInStrings {
			members[i] = p.atom(opString)
		} else {
			members[i] = p.atom(op(p.r.Byte()))
		}
	}
	return "IN (" + strings.Join(members, ", ") + ")"
}

// spellings are the keys of fixedNames. Those of JMS sort before the others.
var spellings = sortedKeys(fixedNames)

func sortedKeys(names map[string]name) (keys []string) {
	for key := range names {
		keys = append(keys, key)
	}
	slices.Sort(keys)
	return keys
}

// text returns the spelling of a name, and prefers the JMS one if there is one.
func (n name) text() string {
	spelling := ""
	if at := slices.IndexFunc(spellings, func(text string) bool { return fixedNames[text] == n }); at >= 0 {
		spelling = spellings[at]
	}
	switch plain, _ := resolve(n.key); {
	case spelling != "":
		return strings.ReplaceAll(spelling, "-", "_")
	case n.field == fieldAnnotation:
		spelling = "m." + n.key
	case plain == n:
		spelling = n.key
	default:
		spelling = "application_properties." + n.key
	}
	if t, err := scan(spelling, 0); err == nil && t.kind == tokenName && t.text == spelling {
		return spelling
	}
	return quote(spelling, `"`)
}

func quote(text, mark string) string { return mark + strings.ReplaceAll(text, mark, mark+mark) + mark }

func shorten(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}
