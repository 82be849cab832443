package frontend

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
)

// aliasMark begins an alias. The client accepts only names that are Java identifiers with dots, and throws from
// getJMSDestination and getJMSReplyTo for any other. Such an address has an alias: the mark, and then the address with
// $ and two hexadecimal digits for each byte that the client rejects. That of order-events is $$order$2Devents.
const aliasMark = "$$"

// isNameStart and isNamePart report whether the client accepts a character at the start of a name, and after it.
func isNameStart(r rune) bool {
	return r == '*' || r == '>' ||
		(r <= 0xffff && (unicode.IsLetter(r) || unicode.In(r, unicode.Sc, unicode.Pc, unicode.Nl)))
}

func isNamePart(r rune) bool {
	return r == '.' || (r <= 0xffff && unicode.IsDigit(r)) || isNameStart(r) ||
		(r <= 0xffff && unicode.In(r, unicode.Mn, unicode.Mc))
}

// needsAlias reports whether the client would reject an address, or the broker would take it for an alias.
func needsAlias(address []byte) bool {
	for i, r := range string(address) {
		if (i == 0 && !isNameStart(r)) || !isNamePart(r) {
			return true
		}
	}
	return bytes.HasPrefix(address, []byte(aliasMark))
}

func appendAlias(dst, address []byte) []byte {
	dst = append(dst, aliasMark...)
	for _, r := range string(address) {
		if isNamePart(r) && r != '$' {
			dst = append(dst, string(r)...)
			continue
		}
		for _, b := range []byte(string(r)) {
			dst = fmt.Appendf(dst, "$%02X", b)
		}
	}
	return dst
}

// resolveAlias returns the address that a name stands for. That is the name itself, unless it is exactly an alias.
func resolveAlias(name string) string {
	rest, ok := strings.CutPrefix(name, aliasMark)
	if !ok {
		return name
	}
	pieces := strings.Split(rest, "$")
	address := []byte(pieces[0])
	for _, piece := range pieces[1:] {
		digits := min(2, len(piece))
		address, _ = hex.AppendDecode(address, []byte(piece[:digits])) // wrong digits fail the comparison below
		address = append(address, piece[digits:]...)
	}
	if !needsAlias(address) || string(appendAlias(nil, address)) != name {
		return name
	}
	return string(address)
}
