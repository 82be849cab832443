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

// maxGroups limits the groups of one account, and so the requests of one login.
const maxGroups = 1000

// search reads entries over one connection.
type search struct {
	*Directory
	conn *ldap.Conn
}

// entries ignores the references to other servers that a search returns.
func (s search) entries(base string, scope int, filter string, attributes ...string) ([]*ldap.Entry, error) {
	result, err := s.conn.Search(ldap.NewSearchRequest(base, scope, ldap.NeverDerefAliases, maxGroups, 0, false, filter,
		attributes, nil))
	if err != nil {
		return nil, fmt.Errorf("searching %s: %w", base, err)
	}
	return result.Entries, nil
}

func fill(filter, name, dn string) string {
	return strings.NewReplacer("{name}", ldap.EscapeFilter(name), "{dn}", ldap.EscapeFilter(dn)).Replace(filter)
}

// account returns the enabled account that a typed name selects, and the account's own name.
func (s search) account(typed string, note auth.Trace) (entry *ldap.Entry, name string, err error) {
	note("search", "%s under %s", fill(s.cfg.UserFilter, typed, ""), s.cfg.Base)
	if entry, err = s.only(typed); err != nil {
		return nil, "", err
	}
	note("account", "%s", entry.DN)
	names := entry.GetEqualFoldAttributeValues(s.cfg.UserAttribute)
	if len(names) == 0 {
		return nil, "", fmt.Errorf("%w: the account has no readable %s", auth.ErrDenied, s.cfg.UserAttribute)
	}
	// The name becomes an identity, so it must lead back to this account and to no other.
	if name = s.Fold(slices.Min(names)); name != typed {
		again, err := s.only(name)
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
	found, err := s.entries(s.cfg.Base, ldap.ScopeWholeSubtree, fill(s.cfg.UserFilter, name, ""), s.cfg.UserAttribute,
		MemberOf, "userAccountControl", "accountExpires", "nsAccountLock", "pwdAccountLockedTime")
	if err != nil {
		return nil, err
	}
	if len(found) == 1 {
		return found[0], nil
	}
	// Active Directory also accepts NAME@DOMAIN from an account whose userPrincipalName is another.
	if bare, domain, ok := strings.Cut(name, "@"); ok && s.active && len(found) == 0 && domain == s.domain() {
		return s.only(bare)
	}
	return nil, fmt.Errorf("%w: the directory has %d accounts named %q", auth.ErrDenied, len(found), name)
}

// domain returns the DNS name that the base's dc components spell.
func (s search) domain() string {
	_, components, _ := strings.Cut(strings.ReplaceAll(strings.ToLower(s.cfg.Base), " ", ""), "dc=")
	return strings.ReplaceAll(components, ",dc=", ".")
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
	return flags&accountDisable != 0 || expires > 0 && expires/stepsPerSecond-secondsBefore1970 < now.Unix() ||
		strings.EqualFold(e.GetEqualFoldAttributeValue("nsAccountLock"), "true") ||
		e.GetEqualFoldAttributeValue("pwdAccountLockedTime") == "000001010000Z"
}

// groups returns the sorted names of an account's groups. It tolerates cycles.
func (s search) groups(account *ldap.Entry, name string) (names []string, err error) {
	seen := map[string]bool{strings.ToLower(account.DN): true}
	for members := []string{account.DN}; len(members) > 0; {
		parents := account.GetEqualFoldAttributeValues(MemberOf)
		if len(seen) > 1 || !s.followsMemberOf() {
			if parents, err = s.parents(members, name); err != nil {
				return nil, err
			}
		}
		members = nil
		for _, text := range parents {
			dn, err := ldap.ParseDN(text)
			if err != nil || len(dn.RDNs) == 0 || seen[strings.ToLower(text)] {
				continue
			}
			seen[strings.ToLower(text)], members = true, append(members, text)
			if s.groupBase.AncestorOfFold(dn) {
				names = append(names, dn.RDNs[0].Attributes[0].Value)
			}
		}
		if len(seen) > maxGroups {
			return nil, fmt.Errorf("the account is in more than %d groups", maxGroups)
		}
	}
	slices.Sort(names)
	return names, nil
}

// parents returns the DNs of the groups that have one of members as a direct member.
func (s search) parents(members []string, name string) (dns []string, err error) {
	if !s.followsMemberOf() {
		filter := "(|"
		for _, dn := range members {
			filter += fill(s.cfg.GroupFilter, name, dn)
		}
		found, err := s.entries(s.cfg.GroupBase, ldap.ScopeWholeSubtree, filter+")", "1.1") // 1.1 means no attributes
		for _, e := range found {
			dns = append(dns, e.DN)
		}
		return dns, err
	}
	for _, dn := range members {
		found, err := s.entries(dn, ldap.ScopeBaseObject, "(objectClass=*)", MemberOf)
		// A group may be hidden, or belong to another domain.
		if err != nil && !ldap.IsErrorAnyOf(err, ldap.LDAPResultNoSuchObject, ldap.LDAPResultReferral) {
			return nil, err
		}
		for _, e := range found {
			dns = append(dns, e.GetEqualFoldAttributeValues(MemberOf)...)
		}
	}
	return dns, nil
}
