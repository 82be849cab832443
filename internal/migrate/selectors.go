package migrate

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The old brokers' filters can test the names of addresses, which are not always the same in OncemQ.

const (
	// destinationName is the address of a message in the old brokers. In OncemQ it is whatever the sender wrote.
	destinationName = "JMSDestination"
	originName      = `"m.x-opt-ORIG-ADDRESS"`

	literalSyntax = `'(?:[^']|'')*'`
	nameSyntax    = `"[^"]*"|[\pL\pN_$.]+`
)

var (
	stringLiteral = regexp.MustCompile(literalSyntax)
	// nameTest matches a name with any test against strings that follows it, a string that is compared with a name, or
	// any other string. Its groups are the name, the operator and the strings, and then the same in reverse.
	nameTest = regexp.MustCompile(strings.NewReplacer("TEXT", literalSyntax, "NAME", nameSyntax).Replace(
		`(?i)(NAME)(?:\s*(=|<>|(?:NOT\s+)?(?:IN|LIKE)|IS(?:\s+NOT)?)\s*` +
			`(NULL|TEXT(?:\s*ESCAPE\s*TEXT)?|\((?:\s*TEXT\s*,?)+\)))?|(TEXT)(?:\s*(=|<>)\s*(NAME))?`))
)

// replaceTests replaces each use of a name in a valid selector. The operator is in upper case, and is empty if the
// name is not tested against strings.
func replaceTests(selector, name string, replace func(whole, operator string) string) string {
	return nameTest.ReplaceAllStringFunc(selector, func(whole string) string {
		if m := nameTest.FindStringSubmatch(whole); m[1]+m[6] == name {
			return replace(whole, strings.ToUpper(m[2]+m[5]))
		}
		return whole
	})
}

func quoteLiteral(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func unquoteLiteral(text string) string { return strings.ReplaceAll(text[1:len(text)-1], "''", "'") }

// atDestination returns a selector for messages whose address is known to be the given one.
func atDestination(selector, address string) string {
	selector = replaceTests(selector, destinationName, func(whole, operator string) string {
		if operator == "" {
			return quoteLiteral(address)
		}
		var values []string
		for _, literal := range stringLiteral.FindAllString(whole, -1) {
			values = append(values, unquoteLiteral(literal))
		}
		holds := slices.Contains(values, address)
		if strings.HasSuffix(operator, "LIKE") && len(values) > 0 {
			holds = isLike(address, values[0], strings.Join(values[1:], ""))
		}
		negated := operator == "<>" || strings.Contains(operator, "NOT")
		return "(" + strings.ToUpper(strconv.FormatBool(holds != negated)) + ")"
	})
	if selector == "(TRUE)" {
		return ""
	}
	return selector
}

// isLike is the operator LIKE. escape may be empty.
func isLike(text, pattern, escape string) bool {
	var expression strings.Builder
	escaped := false
	for _, c := range pattern {
		wildcard := map[rune]string{'%': ".*", '_': "."}[c]
		switch {
		case !escaped && string(c) == escape:
			escaped = true
		case !escaped && wildcard != "":
			expression.WriteString(wildcard)
		default:
			expression.WriteString(regexp.QuoteMeta(string(c)))
			escaped = false
		}
	}
	matches, err := regexp.MatchString("(?s)^"+expression.String()+"$", text)
	return err == nil && matches
}

// withOrigins renames the addresses with which a selector compares a message's origin.
func withOrigins(selector string, rename func(old string) string) string {
	return replaceTests(selector, originName, func(whole, _ string) string {
		return stringLiteral.ReplaceAllStringFunc(whole, func(literal string) string {
			return quoteLiteral(rename(unquoteLiteral(literal)))
		})
	})
}
