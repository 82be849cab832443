package input

import (
	"errors"
	"io"
)

// ErrNoSecret is returned for a password or token file that has no text.
var ErrNoSecret = errors.New("it is empty; put the secret on its first line")

// maxBlankLines ends the search for a secret in an endless stream.
const maxBlankLines = 100

// Password returns the first line of r that is not empty. Spaces around it are kept, because a stored password may
// have them; see [Trim].
func Password(r io.Reader) (string, error) {
	return secret(r, func(line string) string { return line })
}

// Token returns the first line of r that is not blank, without the spaces and quotes around it.
func Token(r io.Reader) (string, error) { return secret(r, Clean) }

func secret(r io.Reader, clean func(string) string) (string, error) {
	lines := NewLines(r, MaxSecret)
	for range maxBlankLines {
		line, err := lines.Next()
		switch {
		case errors.Is(err, io.EOF):
			return "", ErrNoSecret
		case err != nil:
			return "", AtLine(max(lines.Number(), 1), err)
		}
		if text := clean(string(line)); text != "" {
			return text, nil
		}
	}
	return "", ErrNoSecret
}
