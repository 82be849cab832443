package directory

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"github.com/oncemq/oncemq/internal/security/auth"
)

// accountAttributes are read with an account, besides its name and the passwordAttributes. Read only.
var accountAttributes = []string{
	MemberOf, "sAMAccountType", "userAccountControl", "accountExpires", "nsAccountLock", principalName,
}

// search reads entries from one server.
type search struct {
	*Directory
	*link
}

func fill(filter, name, dn string) string {
	return strings.NewReplacer("{name}", ldap.EscapeFilter(name), "{dn}", ldap.EscapeFilter(dn)).Replace(filter)
}

// account returns the enabled account that a typed name selects, and the account's own name in its own case.
func (s search) account(typed string, note auth.Trace) (entry *ldap.Entry, name string, err error) {
	domain, bare, qualified := strings.Cut(typed, `\`)
	qualified = qualified && s.active
	if qualified {
		typed = bare
	}
	note("search", "%s under %s", fill(s.cfg.UserFilter, typed, ""), s.cfg.Base)
	if entry, err = s.only(typed); err != nil {
		return nil, "", err
	}
	note("account", "%s", entry.DN)
	if qualified {
		if err := s.checkDomain(entry, domain); err != nil {
			return nil, "", err
		}
	}
	names := entry.GetEqualFoldAttributeValues(s.cfg.UserAttribute)
	if len(names) == 0 {
		return nil, "", fmt.Errorf("%w: the account has no readable %s", auth.ErrDenied, s.cfg.UserAttribute)
	}
	// The name becomes an identity, so it must lead back to this account and to no other.
	name = slices.Min(names)
	if Fold(name) != typed {
		again, err := s.only(Fold(name))
		if err != nil {
			return nil, "", err
		} else if again.DN != entry.DN {
			return nil, "", fmt.Errorf("%w: the account's name %q selects another account", auth.ErrDenied, name)
		}
	}
	if disabled(entry, time.Now()) {
		return nil, "", fmt.Errorf("%w: the account is disabled or has expired", auth.ErrDenied)
	}
	return entry, name, nil
}

// only returns the one account that matches a name. A missing base is a failure and no denial, so that a mistake in the
// settings revokes nobody.
func (s search) only(name string) (*ldap.Entry, error) {
	found, err := s.entries(s.cfg.Base, ldap.ScopeWholeSubtree, fill(s.cfg.UserFilter, name, ""),
		slices.Concat(accountAttributes, passwordAttributes, []string{s.cfg.UserAttribute})...)
	if err != nil {
		return nil, err
	}
	if len(found) == 1 {
		return found[0], nil
	}
	// Active Directory also accepts NAME@DOMAIN from an account whose userPrincipalName is another.
	bare, domain, ok := strings.Cut(name, "@")
	if ok && s.active && len(found) == 0 && domain == dnsDomain(s.cfg.Base) {
		return s.only(bare)
	}
	return nil, fmt.Errorf("%w: the directory has %d accounts named %q", auth.ErrDenied, len(found), name)
}

// hidesExpiry reports whether an account of Active Directory lacks accountExpires. Every account has it there, but by
// default the global catalog does not, and an access rule can hide it.
func hidesExpiry(e *ldap.Entry) bool {
	has := func(name string) bool { return e.GetEqualFoldAttributeValue(name) != "" }
	return (has("sAMAccountType") || has("userAccountControl")) && !has("accountExpires")
}

// disabled knows the marks of Active Directory, 389 Directory Server and OpenLDAP. A temporary lock-out does not
// count, because anyone could then end a user's connections by guessing.
func disabled(e *ldap.Entry, now time.Time) bool {
	const (
		accountDisable = 2
		// accountExpires counts steps of 100 ns since 1601, and 0 means never.
		stepsPerSecond, secondsBefore1970 = 10_000_000, 11_644_473_600
	)
	flags, _ := strconv.ParseInt(e.GetEqualFoldAttributeValue("userAccountControl"), 10, 64) // 0 if it is missing
	expires, _ := strconv.ParseInt(e.GetEqualFoldAttributeValue("accountExpires"), 10, 64)
	expired := expires > 0 && expires/stepsPerSecond-secondsBefore1970 < now.Unix()
	return flags&accountDisable != 0 || expired ||
		strings.EqualFold(e.GetEqualFoldAttributeValue("nsAccountLock"), "true") ||
		e.GetEqualFoldAttributeValue("pwdAccountLockedTime") == "000001010000Z"
}
