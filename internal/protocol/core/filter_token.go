package core

import "strings"

const whiteSpace = " \t\r\n\f"

// token is a word, a number, a quoted string or an operator of a filter.
type token struct {
	// space is the white space before it.
	space, text string
}

// is reports whether the token is one of the given operators or keywords, in any letter case.
func (t token) is(words ...string) bool {
	for _, word := range words {
		if strings.EqualFold(t.text, word) {
			return true
		}
	}
	return false
}

func (t token) isString() bool { return strings.HasPrefix(t.text, "'") }

// name returns the identifier that the token would be, without any double quotes.
func (t token) name() string {
	if len(t.text) > 2 && t.text[0] == '"' && t.text[len(t.text)-1] == '"' {
		return t.text[1 : len(t.text)-1]
	}
	return t.text
}

// tokens is a filter. Joining it gives the filter's text again, so the selector's parser finds every mistake.
type tokens []token

func tokenize(filter string) (list tokens) {
	for {
		rest := strings.TrimLeft(filter, whiteSpace)
		if rest == "" {
			return list
		}
		n := tokenLength(rest)
		list = append(list, token{space: filter[:len(filter)-len(rest)], text: rest[:n]})
		filter = rest[n:]
	}
}

func tokenLength(s string) int {
	n := 1
	switch first := s[0]; {
	case first == '\'' || first == '"':
		// A doubled quote stands for itself.
		for open := true; n < len(s) && (open || s[n] == first); n++ {
			open = open != (s[n] == first)
		}
	case isWordByte(first):
		for n < len(s) && isWordByte(s[n]) {
			n++
		}
	case strings.HasPrefix(s, "<>"), strings.HasPrefix(s, "<="), strings.HasPrefix(s, ">="):
		n = 2
	}
	return n
}

func isWordByte(b byte) bool {
	lower := b | 0x20
	return (lower >= 'a' && lower <= 'z') || (b >= '0' && b <= '9') || b == '_' || b == '$' || b == '.' || b >= 0x80
}

// at returns the token at an index, or an empty one beyond either end.
func (list tokens) at(i int) token {
	if i < 0 || i >= len(list) {
		return token{}
	}
	return list[i]
}

// isCondition reports whether the tokens from first to last are a whole condition, and no part of a larger expression.
func (list tokens) isCondition(first, last int) bool {
	return last < len(list) && list.at(first-1).is("", "(", "AND", "OR", "NOT") &&
		list.at(last+1).is("", ")", "AND", "OR")
}

func (list tokens) String() string {
	var b strings.Builder
	for _, t := range list {
		b.WriteString(t.space)
		b.WriteString(t.text)
	}
	return b.String()
}
