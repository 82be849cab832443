package command

import (
	"strings"

	"github.com/oncemq/oncemq/internal/varint"
)

// The prefixes of the names of external users, whose accounts are in a directory or at an identity provider.
const (
	LDAPPrefix = "ldap:"
	OIDCPrefix = "oidc:"
)

// HasExternalPrefix reports whether name has the form of an external user's name.
func HasExternalPrefix(name string) bool {
	return strings.HasPrefix(name, LDAPPrefix) || strings.HasPrefix(name, OIDCPrefix)
}

// Credential describes a login whose roles are its own and not its user's, as with an access token (C18). It is shared,
// and must not be modified.
type Credential struct {
	// Roles are sorted, and never empty.
	Roles []string
	// Permit is what the roles gave at the time of the login.
	Permit *Permit
}

// ExternalUserPut creates an external user or replaces its roles, as a node has learnt them from the user's source. It
// closes the connections that lose a permission, as AccessPut does, and all of them if Roles is empty. It does not
// affect connections with their own roles. It is refused if a local user has the name. It needs feature level 4.
// EffectUser answers it.
type ExternalUserPut struct {
	Request uint64
	Name    string
	// AsOf is the wall-clock time in ms at which the source gave the roles. The command changes nothing if the stored
	// roles are newer, so that an old token cannot bring a removed role back.
	AsOf int64
	// Roles are sorted. One that does not exist gives no permissions until it is created.
	Roles []string
}

// KindExternalUserPut is the kind of ExternalUserPut.
const KindExternalUserPut Kind = 61

func init() { register[ExternalUserPut]() }

// Header implements Command.
func (c *ExternalUserPut) Header() Header {
	return Header{Kind: KindExternalUserPut, Level: Level4, From: FromNode, Request: &c.Request, Answer: EffectUser}
}

func (c *ExternalUserPut) append(dst []byte) []byte {
	return AppendRoles(appendInt(appendString(appendUint(dst, c.Request), c.Name), c.AsOf), c.Roles)
}

func (c *ExternalUserPut) decode(r *reader) {
	*c = ExternalUserPut{Request: r.Uint(), Name: r.Text(), AsOf: r.Int(), Roles: ReadRoles(&r.Reader)}
}

// AppendRoles appends the number of roles and their names.
func AppendRoles(dst []byte, roles []string) []byte {
	dst = appendUint(dst, uint64(len(roles)))
	for _, role := range roles {
		dst = appendString(dst, role)
	}
	return dst
}

// ReadRoles is the inverse of AppendRoles. It returns nil for an empty list, and leaves an error in r.
func ReadRoles(r *varint.Reader) (roles []string) {
	for n := r.Uint(); n > 0 && r.Err() == nil; n-- {
		roles = append(roles, r.Text())
	}
	return roles
}
