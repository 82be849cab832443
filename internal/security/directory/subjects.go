package directory

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/security/auth"
)

// Subjects maps the subjects of client certificates, which are DNs, to the names of users.
type Subjects map[string]string

// attributeAliases unites the ways in which Go, Java and OpenSSL write a DN's attribute types. Read only.
var attributeAliases = map[string]string{
	"1.2.840.113549.1.9.1": "emailaddress", "e": "emailaddress", "s": "st", "2.5.4.12": "title", "t": "title",
	"0.9.2342.19200300.100.1.25": "dc", "0.9.2342.19200300.100.1.1": "uid", "2.5.4.4": "sn", "surname": "sn",
	"2.5.4.42": "gn", "givenname": "gn",
}

// ParseSubjects reads lines of USER=SUBJECT, as in the users file of Artemis's certificate login. Errors name the line.
func ParseSubjects(text string) (Subjects, error) {
	all := Subjects{}
	for i, line := range strings.Split(text, "\n") {
		if line = input.Trim(line); line == "" || line[0] == '#' {
			continue
		}
		raw, subject, _ := input.Assignment(line)
		user, badName := auth.Name(raw)
		key, err := subjectKey(subject)
		switch {
		case strings.HasPrefix(subject, "/"):
			err = errors.New("patterns are not supported; give each subject its own line, such as shop=CN=shop,O=Example")
		case err != nil || key == "":
			err = errors.New("want USER=SUBJECT, such as shop=CN=shop,O=Example")
		case all[key] != "" && all[key] != user:
			err = fmt.Errorf("this subject already belongs to %s", all[key])
		}
		if err = cmp.Or(err, badName); err != nil {
			return nil, input.AtLine(i+1, err)
		}
		all[key] = user
	}
	return all, nil
}

// User returns the user that a certificate's whole subject maps to, or "".
func (s Subjects) User(cert *x509.Certificate) string {
	var subject pkix.RDNSequence // unlike cert.Subject, it keeps the order and all attributes
	if _, err := asn1.Unmarshal(cert.RawSubject, &subject); err != nil {
		return ""
	}
	key, _ := subjectKey(subject.String()) // no user has the empty key
	return s[key]
}

// subjectKey returns a text that is equal for all spellings of a DN. The case of values counts.
func subjectKey(subject string) (string, error) {
	dn, err := ldap.ParseDN(subject)
	if err != nil {
		return "", err
	}
	for _, rdn := range dn.RDNs {
		for _, a := range rdn.Attributes {
			a.Type = cmp.Or(attributeAliases[strings.ToLower(a.Type)], a.Type)
		}
	}
	return dn.String(), nil
}
