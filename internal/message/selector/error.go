package selector

import (
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"
)

// SyntaxError describes an error in the text of a selector.
type SyntaxError struct {
	// Column is the position of the error in code points, starting at 1. For an error at the end, it is the
	// length of the text plus 1.
	Column int
	// Reason describes what was expected and what was found.
	Reason string
}

// Error returns the column and the reason.
func (e *SyntaxError) Error() string {
	return "selector: column " + strconv.Itoa(e.Column) + ": " + e.Reason
}

// ErrForm is wrapped by every error of Decode. For a committed entry, it indicates corruption or a newer
// version.
var ErrForm = errors.New("selector: bad parsed form")

func formError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrForm, fmt.Sprintf(format, args...))
}

// syntaxError returns an error for the byte offset at in text.
func syntaxError(text string, at int, reason string) *SyntaxError {
	return &SyntaxError{Column: 1 + utf8.RuneCountInString(text[:at]), Reason: reason}
}
