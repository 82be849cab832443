package oncepgx

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

var (
	// postgresURL captures what follows the user and the password, as pgx finds their end.
	postgresURL = regexp.MustCompile(`(?s)^postgres(?:ql)?://(?:[^@/]*@)?(.*)`)
	// strayAt finds an @ in the host, the port or the database. The text before it is then a part of the password.
	strayAt = regexp.MustCompile(`^[^?]*@|^[^/]*@`)
	// keywordList matches libpq's other form, such as "host=db dbname=shop". pgx takes any text with a = for that.
	keywordList = regexp.MustCompile(`(?s)^([\w.]+\s*=.*\s)?[a-z_]+\s*=`)
	anyScheme   = regexp.MustCompile(`^["']?[A-Za-z][A-Za-z0-9+.:-]*://`)

	errInvalidURL = errors.New("oncesql: the database's URL is invalid: percent-encode special characters in its " +
		"user and password, such as %40 for @, %2F for / and %23 for #")
)

// parseURL calls one of pgx's parsers, unless that would misread the text. No error shows any part of a password.
func parseURL[Config any](text string, parse func(string) (*Config, error)) (*Config, error) {
	text = strings.TrimSpace(text)
	rest := text
	if found := postgresURL.FindStringSubmatch(text); found != nil {
		if rest = found[1]; strayAt.MatchString(rest) {
			return nil, errInvalidURL
		}
	} else if scheme := anyScheme.FindString(text); scheme != "" {
		return nil, fmt.Errorf("oncesql: the database's URL must begin with postgres://, not %q", scheme)
	} else if text != "" && !keywordList.MatchString(text) {
		return nil, errors.New("oncesql: the database's URL must begin with postgres://")
	}
	config, err := parse(text)
	if err == nil {
		return config, nil
	}
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		err = file
	} else if strings.Contains(rest, "@") || strings.Contains(rest, "password") { // pgx hides only what it can parse
		return nil, fmt.Errorf("%w, and check its options", errInvalidURL)
	}
	return nil, fmt.Errorf("oncesql: the database's URL: %w", err)
}
