package state

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// A subject is a user or a role. A grant gives a subject permissions on the addresses that match a pattern. The
// mark methods queue an object to be written to disk at the end of the log entry.

// accessControl holds users, roles and permissions, and the accounts that quotas are checked against.
type accessControl struct {
	writer  *writer
	entry   *entry
	cluster *clusterState

	users          map[string]*user
	roles, granted map[string]*access // access records: roles by role name, and granted by user name
	requireUser    bool               // true once any user has been created; see mayOpen
	userSeed       [32]byte           // random secret from the first UserPut; see View.UserSeed
	offersPlain    bool               // the first user was created at level 4 or later; see View.OffersPlain
	externals      int                // how many of users are external
	accounts       accounts
	holders        compact.Groups[string, *access] // the records of granted, by each of their roles
	userOrder      compact.Sorted[*user]           // those of users
	roleOrder      compact.Sorted[*access]         // those of roles

	dirty dirtyAccess
}

// dirtyAccess lists what the current entry has changed in accessControl, for flush to write.
type dirtyAccess struct {
	seed       bool
	users      []*user
	access     []*access
	sendClocks []*account
}

// maxRoles limits the number of roles in a cluster.
const maxRoles = 1000

// access is the stored record of everything granted to one user or role.
type access struct {
	persistence
	AccessInfo
}

// Compare orders the records of one table by name.
func (a *access) Compare(other *access) int {
	return strings.Compare(a.Subject.Name, other.Subject.Name)
}

// AccessInfo describes the grants, roles, tokens and limits of a user or role.
type AccessInfo struct {
	command.Access
	Subject command.Subject
	// Revision changes with every update. It is 0 if the subject has no access record, as for a built-in role.
	Revision uint64

	dates accessDates
}

// accessOf returns the table of roles if role is true, and otherwise the table of users.
func (ac *accessControl) accessOf(role bool) map[string]*access {
	if role {
		return ac.roles
	}
	return ac.granted
}

// Access returns what a user or role has been granted. ok is false if it does not exist.
func (v *View) Access(s command.Subject) (info AccessInfo, ok bool) {
	info, ok = v.access.subjectInfo(s)
	info.Roles = slices.Clone(info.Roles)
	info.Grants = slices.Clone(info.Grants)
	info.Tokens = slices.Clone(info.Tokens)
	return info, ok
}

// subjectInfo is View.Access with slices that belong to the state. Below the feature level that introduced grants,
// every user has the client role.
func (ac *accessControl) subjectInfo(s command.Subject) (info AccessInfo, ok bool) {
	if a := ac.accessOf(s.Role)[s.Name]; a != nil {
		return a.AccessInfo, true
	}
	info.Subject = s
	if builtin := command.BuiltinRoles[s.Name]; s.Role && builtin != nil {
		info.Grants = builtin.Grants
		return info, true
	}
	if ok = !s.Role && ac.users[s.Name] != nil; ok && !ac.cluster.has(command.Grants) {
		info.Roles = []string{command.RoleClient}
	}
	return info, ok
}

// Roles returns the names of all roles, the built-in ones first.
func (v *View) Roles() []string { return whole(v.RolesPage(WholeList, 0)) }

// Permit returns a user's effective permissions, including those of its roles, or nil if the user does not
// exist.
func (v *View) Permit(user string) *command.Permit {
	return v.CredentialPermit(user, nil)
}

// CredentialPermit is like Permit for a credential whose roles replace the user's. Without roles it is Permit.
func (v *View) CredentialPermit(user string, roles []string) *command.Permit {
	p := v.access.permit(user, roles)
	if p == bridgePermit {
		return &command.Permit{Grants: slices.Clone(p.Grants), Limits: p.Limits}
	}
	return p
}

// permitOf returns a connection's effective permissions.
func (ac *accessControl) permitOf(c *conn) *command.Permit {
	return ac.permit(c.client.key.principal, c.roles)
}

// permit implements View.CredentialPermit.
func (ac *accessControl) permit(user string, roles []string) *command.Permit {
	if user == command.BridgePrincipal {
		return bridgePermit
	}
	own, ok := ac.subjectInfo(command.Subject{Name: user})
	if !ok {
		return nil
	}
	p := &command.Permit{Grants: slices.Clone(own.Grants), Limits: own.Limits}
	if len(roles) == 0 {
		roles = own.Roles
	}
	for _, name := range roles {
		role, _ := ac.subjectInfo(command.Subject{Role: true, Name: name})
		p.Grants = append(p.Grants, role.Grants...)
	}
	return p
}

// manages reports whether a connection's user may manage the cluster. Such a user may ask for the outcomes of other
// users' transactions (rule C3 in internal/rules.md).
func (ac *accessControl) manages(c *conn) bool {
	return ac.permitOf(c).Allows(command.PermManage, command.ClusterAddress)
}

// checkAccessPut checks a change to a user's or role's access. Unless the command has AnyRevision, it must name
// the current revision, so that concurrent edits cannot overwrite each other.
func (ac *accessControl) checkAccessPut(c *command.AccessPut, _ *plan) *command.Refusal {
	s := c.Subject
	old, exists := ac.subjectInfo(s)
	switch {
	case !exists && (c.Delete || !s.Role):
		return refusal(command.CondNotFound, "there is no %.300s", s)
	case c.Revision != command.AnyRevision && c.Revision != old.Revision:
		return refusal(command.CondPrecondition, "%.300s has changed since you read it: read it again", s)
	case !s.Role && ac.isExternal(s.Name):
		return checkExternalAccess(c, &old)
	// The remaining cases apply only to roles.
	case !s.Role:
	case command.BuiltinRoles[s.Name] != nil:
		return refusal(command.CondNotAllowed, "%s is built in and can't be changed: use another name", s)
	case !validUser(s.Name) || len(c.Access.Roles)+len(c.Access.Tokens) > 0 || c.Access.Limits != command.Limits{}:
		return refusal(command.CondInvalid,
			"a role can have only grants, and needs a name of 1 to %d bytes without control characters",
			command.MaxUserName)
	case !exists && len(ac.roles) >= maxRoles:
		return refusal(command.CondLimit, "there are %d roles, which is the limit", maxRoles)
	case c.Delete:
		if users := slices.DeleteFunc(ac.usersOf(s), ac.isExternal); len(users) > 0 {
			return refusal(command.CondLocked, "%s is in use, such as by %q: remove it from its users first", s, users[0])
		}
	}
	for _, name := range c.Access.Roles {
		if _, ok := ac.subjectInfo(command.Subject{Role: true, Name: name}); !ok {
			return refusal(command.CondNotFound, "there is no role %.300q", name)
		}
	}
	return CheckAccess(&c.Access)
}

// CheckAccess returns a refusal if a is invalid regardless of the state, and otherwise nil.
func CheckAccess(a *command.Access) *command.Refusal {
	if len(a.Grants) > command.MaxGrants || len(a.Roles) > command.MaxRoles || len(a.Tokens) > command.MaxTokens {
		return refusal(command.CondInvalid, "at most %d grants, %d roles and %d tokens are possible", command.MaxGrants,
			command.MaxRoles, command.MaxTokens)
	}
	for _, g := range a.Grants {
		if g.Perms == 0 || g.Perms > command.AllPerms {
			return refusal(command.CondInvalid, "the grant for %+.300q must include at least one of %s",
				g.Pattern, command.AllPerms)
		}
		if refused := checkPattern(g.Pattern); refused != nil {
			return refused
		}
	}
	for _, t := range a.Tokens {
		if !validUser(t.Name) {
			return refusal(command.CondInvalid, "a token needs a name of 1 to %d bytes without control characters",
				command.MaxUserName)
		}
	}
	return nil
}

// usersOf returns the sorted names of the users that a change to s affects.
func (ac *accessControl) usersOf(s command.Subject) []string {
	if !s.Role {
		return []string{s.Name}
	}
	var names []string
	for a := range ac.holders.Of(s.Name).From(0) {
		names = append(names, a.Subject.Name)
	}
	return names
}

// addAccess registers a new or loaded access record. Only that of a user can have roles.
func (ac *accessControl) addAccess(a *access) {
	ac.accessOf(a.Subject.Role)[a.Subject.Name] = a
	if a.Subject.Role {
		ac.roleOrder.Add(a)
	}
	for _, role := range a.Roles {
		ac.holders.Add(role, a)
	}
}

// grant stores the access record of a subject that has none. Its revision is the log position of the command.
func (ac *accessControl) grant(s command.Subject, granted command.Access, dates accessDates) {
	revision := command.IndexPosition(ac.entry.index, min(ac.entry.position, command.MaxPosition))
	a := &access{
		persistence: persistence{marked: true},
		AccessInfo:  AccessInfo{Access: granted, Subject: s, Revision: revision, dates: dates},
	}
	ac.addAccess(a)
	ac.dirty.access = append(ac.dirty.access, a)
}

// dropAccess deletes a subject's access record, and reports whether it had one.
func (ac *accessControl) dropAccess(s command.Subject) bool {
	a := ac.accessOf(s.Role)[s.Name]
	if a == nil {
		return false
	}
	delete(ac.accessOf(s.Role), s.Name)
	if s.Role {
		ac.roleOrder.Remove(a)
	}
	for _, role := range a.Roles {
		ac.holders.Remove(role, a)
	}
	a.gone = true
	markDirty(&ac.dirty.access, a, &a.persistence)
	return true
}

func (ac *accessControl) flushAccess() {
	for _, a := range ac.dirty.access {
		key := append(putBools(ac.writer.key(keys.Access), a.Subject.Role), a.Subject.Name...)
		ac.writer.write(&a.persistence, key, func(dst []byte) []byte {
			return command.AppendAccess(a.encodeRevision(dst), &a.Access)
		})
	}
	ac.dirty.access = resetList(ac.dirty.access)
}

// accessRecord loads the access record of a user or role.
func (m *loader) accessRecord(k, v *varint.Reader) (err error) {
	a := &access{persistence: persistence{stored: true}}
	a.Subject.Role = k.Byte() != 0
	a.Subject.Name = string(k.Rest())
	a.Revision, a.dates = readRevision(v)
	if a.Access, err = command.DecodeAccess(v.Rest()); err != nil {
		return stateError(err)
	}
	m.access.addAccess(a)
	if q := a.Limits.Quotas; q != (command.Quotas{}) {
		m.access.accounts.of(a.Subject.Name).quotas = q
	}
	return nil
}
