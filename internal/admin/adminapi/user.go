package adminapi

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
)

// Access holds the roles, grants and limits of a user. A role has only grants.
type Access struct {
	Roles []string `json:"roles,omitempty"`
	// Grants maps an address pattern to the names of permissions.
	Grants map[string][]string `json:"grants,omitempty"`
	Limits Limits              `json:"limits,omitzero"`
}

// Limits is the JSON form of command.Limits.
type Limits struct {
	Connections  uint32 `json:"connections,omitempty"`
	Links        uint32 `json:"links,omitempty"`
	MessageBytes uint32 `json:"message-bytes,omitempty" yaml:"message-bytes,omitempty"`
	// Queues, StoredBytes and SendRate are the quotas: see command.Quotas.
	Queues      uint32 `json:"queues,omitempty"`
	StoredBytes uint64 `json:"stored-bytes,omitempty" yaml:"stored-bytes,omitempty"`
	SendRate    uint32 `json:"send-rate,omitempty" yaml:"send-rate,omitempty"`
}

func showLimits(l command.Limits) Limits {
	return Limits{
		Connections: l.Connections, Links: l.Links, MessageBytes: l.MessageBytes, Queues: l.Queues,
		StoredBytes: l.StoredBytes, SendRate: l.SendRate,
	}
}

func (l Limits) parse() command.Limits {
	return command.Limits{
		Connections: l.Connections, Links: l.Links, MessageBytes: l.MessageBytes,
		Quotas: command.Quotas{Queues: l.Queues, StoredBytes: l.StoredBytes, SendRate: l.SendRate},
	}
}

// Role is an item in the list of roles.
type Role struct {
	Name    string `json:"name"`
	Builtin bool   `json:"builtin"`
	Access
}

// Granted is one grant that applies to a user: its permissions, its pattern, and the user or role that has it.
type Granted struct {
	Permissions []string `json:"permissions"`
	Pattern     string   `json:"pattern"`
	Of          string   `json:"of"`
}

// Token describes an API token. The secret, Token, is returned only when the token is created.
type Token struct {
	Name    string    `json:"name"`
	Token   string    `json:"token,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
}

// LifetimeBody has the lifetime of an API token, such as 720h. Without one, the token does not expire.
type LifetimeBody struct {
	Lifetime string `json:"lifetime,omitempty"`
}

// ShowAccess is the inverse of Access.Parse. The result shares a.Roles.
func ShowAccess(a *command.Access) Access {
	shown := Access{Roles: a.Roles, Grants: map[string][]string{}, Limits: showLimits(a.Limits)}
	for _, g := range a.Grants {
		shown.Grants[g.Pattern] = g.Perms.Names()
	}
	return shown
}

// Parse validates a and converts it to the sorted form that the state stores.
func (a Access) Parse() (command.Access, error) {
	x := command.Access{Roles: slices.Compact(slices.Sorted(slices.Values(a.Roles))), Limits: a.Limits.parse()}
	for _, pattern := range slices.Sorted(maps.Keys(a.Grants)) {
		g := command.Grant{Pattern: pattern}
		for _, name := range a.Grants[pattern] {
			at := slices.Index(command.AllPerms.Names(), name)
			if at < 0 {
				return x, fmt.Errorf("there is no permission %.60q; the permissions are %s", name, command.AllPerms)
			}
			g.Perms |= 1 << at
		}
		x.Grants = append(x.Grants, g)
	}
	if a.Limits.StoredBytes > math.MaxInt64 {
		return x, fmt.Errorf("stored-bytes is %d; the highest value is %d", a.Limits.StoredBytes, int64(math.MaxInt64))
	}
	if no := state.CheckAccess(&x); no != nil {
		return x, errors.New(no.Description)
	}
	return x, nil
}

// User is an item of GET /api/v1/users.
type User struct {
	Name string `json:"name"`
	// Password is false if the user can authenticate only with a certificate or an API token.
	Password bool `json:"password"`
	// Digest is true if the user may use Open MQ's digest login.
	Digest bool `json:"openmq_digest,omitempty"`
	// OldPassword is true while the user's previous password logs in too.
	OldPassword bool `json:"old_password,omitempty"`
	// Changed is when the user was created or last changed.
	Changed time.Time `json:"changed"`
	Access
	Tokens []Token `json:"tokens,omitempty"`
	Usage  Usage   `json:"usage"`
	// Source is "ldap" or "oidc" for an external user, and "local" for another.
	Source string `json:"source"`
}

// External reports whether the user's account is in a directory or at an identity provider.
func (u *User) External() bool { return u.Source != "" && u.Source != "local" }

// PasswordBody sets a user's password, or none if Password is nil. A nil Digest keeps the present choice.
type PasswordBody struct {
	Password *string `json:"password"`
	Digest   *bool   `json:"openmq_digest,omitempty"`
	// RetainCurrent needs feature level 8.
	RetainCurrent bool `json:"retain_current,omitempty"`
}

// Usage is how much of its limits a user has used. StoredBytes and SendRate, the messages in the last full second, are
// only measured while the user has that quota.
type Usage struct {
	Connections int     `json:"connections"`
	Queues      int     `json:"queues"`
	StoredBytes *uint64 `json:"stored-bytes,omitempty"`
	SendRate    *uint64 `json:"send-rate,omitempty"`
	// LeftoverBytes is the memory that the user's leftovers take.
	LeftoverBytes uint64 `json:"leftover-bytes,omitempty"`
}
