package input

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// Trim removes the white space around text, including no-break spaces, zero-width spaces and byte-order marks.
func Trim(text string) string {
	return strings.TrimFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\u200b' || r == '\ufeff' })
}

// Clean removes the white space and one pair of quotes around a value. Quotes survive in files of environment
// variables, and in Windows scripts.
func Clean(text string) string {
	text = Trim(text)
	if n := len(text); n >= 2 && text[0] == text[n-1] && (text[0] == '"' || text[0] == '\'') {
		return Trim(text[1 : n-1])
	}
	return text
}

// Bool reads true, yes, on or 1, and false, no, off or 0, in any case. Like the errors of the other value readers,
// its error does not repeat the value.
func Bool(text string) (bool, error) {
	switch strings.ToLower(Clean(text)) {
	case "true", "t", "yes", "on", "1":
		return true, nil
	case "false", "f", "no", "off", "0":
		return false, nil
	}
	return false, errors.New("not a switch; write true or false")
}

// ErrAmbiguous is wrapped by errors about a value that has two possible meanings.
var ErrAmbiguous = errors.New("ambiguous")

var (
	// The lengths keep the arithmetic small, whatever the input.
	decimalForm = regexp.MustCompile(`^(\d[\d_]{0,40}(\.\d{0,40})?|\.\d{1,40})([eE][-+]?\d{1,2})?$`)
	prefixForm  = regexp.MustCompile(`^0[xXoObB][0-9a-fA-F_]{1,80}$`)
	dotForm     = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}$`)
	groupedForm = regexp.MustCompile(`^\d{1,3}([.,'’ \x{a0}\x{202f}]\d{2,3}){0,6}[.,'’ \x{a0}\x{202f}]\d{3}$`)
	commaForm   = regexp.MustCompile(`^\d{1,20},\d{1,20}$`)
	octalForm   = regexp.MustCompile(`^0[0_]*[1-7]_*[0-7][0-7_]*$`)
	paddedForm  = regexp.MustCompile(`^\+?0+(\d+([KMGT]iB|%)?)$`)
	sizeForm    = regexp.MustCompile(`(?i)^(.*[\d.])[\s\x{a0}\x{202f}]*([kmgtp]?)(i?)(b|bytes?)?$`)

	errNumber = errors.New("not a whole number; write digits only, such as 10000")
	errSize   = errors.New("not a number of bytes; write a size such as 4096, 64KiB, 10MiB or 2GiB")
	errLarge  = errors.New("too large")
)

// Decimal reads a number that may have a fraction, such as 1.5. It is for small factors, where 1.500 cannot mean 1500.
func Decimal(text string) (*big.Rat, error) {
	text = strings.TrimPrefix(Clean(text), "+")
	switch {
	case commaForm.MatchString(text):
		return nil, fmt.Errorf("a comma is not a decimal point here; write %s", strings.Replace(text, ",", ".", 1))
	case strings.HasPrefix(text, "-"):
		return nil, errors.New("negative; write 0 or more")
	case decimalForm.MatchString(text) || prefixForm.MatchString(text):
		if r, ok := new(big.Rat).SetString(strings.ReplaceAll(text, "_", "")); ok {
			return r, nil
		}
	}
	return nil, errors.New("not a number; write one such as 2 or 1.5")
}

// unambiguous refuses a number that people and programs read in different ways.
func unambiguous(text string) error {
	text = strings.TrimPrefix(text, "+")
	digits := strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, text)
	switch {
	case dotForm.MatchString(text):
		return fmt.Errorf("%w: the dot may separate thousands or decimals; write %s or %s",
			ErrAmbiguous, digits, strings.TrimSuffix(strings.TrimRight(text, "0"), "."))
	case groupedForm.MatchString(text) && !decimalForm.MatchString(text):
		return fmt.Errorf("%w: separators differ between countries; write digits only, such as %s",
			ErrAmbiguous, digits)
	case octalForm.MatchString(text):
		return fmt.Errorf("%w: a leading zero may mean octal; write %.30s without it",
			ErrAmbiguous, strings.TrimLeft(digits, "0"))
	}
	return nil
}

// Unpadded removes the leading zeros of a number or size. It is for inputs that have always read 010 as ten, and must
// continue to.
func Unpadded(text string) string { return paddedForm.ReplaceAllString(Clean(text), "$1") }

// Number reads a whole number that is not negative: 10000, "10000", 10_000, 1e4, 10000.0 or 0x2710. It refuses 10.000,
// 10,000 and 010000 as ambiguous.
func Number(text string) (uint64, error) {
	text = Clean(text)
	if err := unambiguous(text); err != nil {
		return 0, err
	}
	r, err := Decimal(text)
	switch {
	case err != nil && strings.HasPrefix(text, "-"):
		return 0, err
	case err != nil || !r.IsInt():
		return 0, errNumber
	case !r.Num().IsUint64():
		return 0, errLarge
	}
	return r.Num().Uint64(), nil
}

// Size reads a number of bytes: a [Number], or a number with the unit B, KiB, MiB, GiB, TiB or PiB, such as 10MiB,
// 10 mib, 10Mi or 1.5GiB. It drops a fraction of a byte, and refuses 10MB and 10M as ambiguous.
func Size(text string) (int64, error) {
	text = Clean(text)
	number := text
	prefix := ""
	binary := false
	if m := sizeForm.FindStringSubmatch(text); m != nil && !prefixForm.MatchString(text) {
		number = m[1]
		prefix = strings.ToUpper(m[2])
		binary = m[3] != ""
	}
	if err := unambiguous(number); err != nil {
		return 0, err
	}
	r, err := Decimal(number)
	switch {
	case err != nil && (commaForm.MatchString(number) || strings.HasPrefix(number, "-")):
		return 0, err
	case err != nil, prefix == "" && (binary || !r.IsInt()):
		return 0, errSize
	case prefix != "" && !binary:
		return 0, fmt.Errorf("%w: %s may count in 1000s or in 1024s; write %s%siB, or the number of bytes",
			ErrAmbiguous, Trim(text[len(number):]), number, prefix)
	case prefix != "":
		r.Mul(r, big.NewRat(1<<(10*(1+strings.Index("KMGTP", prefix))), 1))
	}
	n := new(big.Int).Quo(r.Num(), r.Denom())
	if n.Cmp(big.NewInt(math.MaxInt64)) > 0 {
		return 0, errLarge
	}
	return n.Int64(), nil
}

// FormatSize returns a number of bytes in the largest unit that divides it, such as "16 MiB".
func FormatSize(n int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB", "TiB", "PiB"}
	for n != 0 && n%1024 == 0 && len(units) > 1 {
		n, units = n/1024, units[1:]
	}
	return strconv.FormatInt(n, 10) + " " + units[0]
}

// Counted returns "1 message" or "2 messages" for the noun "message".
func Counted[N int | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Assignment splits NAME=VALUE at the first =, and removes the white space around both parts.
func Assignment(text string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(text, "=")
	return Trim(name), Trim(value), ok
}

// List splits a value at its commas, and removes the white space around the items. Blank text has no items.
func List(text string) []string {
	if Trim(text) == "" {
		return nil
	}
	items := strings.Split(text, ",")
	for i := range items {
		items[i] = Trim(items[i])
	}
	return items
}
