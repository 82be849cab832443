package state

import (
	"slices"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// levelAccess is the feature level that brought grants, events and the operators' commands. Below it every user is a client of all addresses.
const levelAccess = 2

// maxRoles bounds the roles of a cluster.
const maxRoles = 1000

// access is what a user or a role was granted.
type access struct {
	object
	AccessInfo
}

// AccessInfo is that, as admin shows it. Its slices are shared, and not to be changed.
type AccessInfo struct {
	command.Access
	Subject command.Subject
	// Revision is another one behind each change; 0: nothing was ever granted, or the role is built in.
	Revision uint64
}

// accessOf is the table of roles, or that of users.
func (m *Machine) accessOf(role bool) map[string]*access {
	if role {
		return m.roles
	}
	return m.granted
}

// Access is what a subject was granted; ok is false where there is no such user or role.
func (m *Machine) Access(s command.Subject) (info AccessInfo, ok bool) {
	return m.subjectInfo(s)
}

// subjectInfo implements Machine.Access.
func (m *Machine) subjectInfo(s command.Subject) (info AccessInfo, ok bool) {
	if a := m.accessOf(s.Role)[s.Name]; a != nil {
		return a.AccessInfo, true
	}
	info.Subject = s
	if builtin := command.BuiltinRoles[s.Name]; s.Role && builtin != nil {
		info.Grants = builtin.Grants
		return info, true
	}
	if ok = !s.Role && m.users[s.Name] != nil; ok && m.level.number < levelAccess {
		info.Roles = []string{command.RoleClient}
	}
	return info, ok
}

// Roles are the names of all roles, the built-in ones first.
func (m *Machine) Roles() []string {
	return append(sortedKeys(command.BuiltinRoles), sortedKeys(m.roles)...)
}

// Permit is all that a user may do; nil where there is no such user.
func (m *Machine) Permit(user string) *command.Permit {
	return m.permit(user)
}

// permit implements Machine.Permit.
func (m *Machine) permit(user string) *command.Permit {
	own, ok := m.subjectInfo(command.Subject{Name: user})
	if !ok {
		return nil
	}
	p := &command.Permit{Grants: slices.Clone(own.Grants), Limits: own.Limits}
	for _, name := range own.Roles {
		role, _ := m.subjectInfo(command.Subject{Role: true, Name: name})
		p.Grants = append(p.Grants, role.Grants...)
	}
	return p
}

// manages says that a connection may ask for the outcomes of other users (C3).
func (m *Machine) manages(c *conn) bool {
	return m.permit(c.client.key.principal).Allows(command.RightManage, command.ClusterAddress)
}

// tooManyConns refuses a connection above its user's limit. One that takes the place of its client's former one is none more.
func (m *Machine) tooManyConns(c *command.ConnOpen) *command.Refusal {
	a := m.granted[c.Principal]
	if a == nil || a.Limits.Connections == 0 || m.connsOf[c.Principal] < a.Limits.Connections {
		return nil
	}
	cl := m.clients[clientKey{c.Principal, c.ContainerID}]
	if cl != nil && c.Nonce != noNonce && slices.ContainsFunc(cl.conns, func(old *conn) bool { return old.nonce == c.Nonce }) {
		return nil
	}
	return refusal(condLimit, "user %q has reached its limit of %d connections: close one, or have the limit raised",
		c.Principal, a.Limits.Connections)
}

func (m *Machine) checkAccessPut(c *command.AccessPut) *command.Refusal {
	s := c.Subject
	old, there := m.subjectInfo(s)
	switch {
	case !there && (c.Delete || !s.Role):
		return refusal(condNotFound, "there is no %.300s", s)
	case c.Revision != command.AnyRevision && c.Revision != old.Revision:
		return refusal(condPrecondition, "%.300s has changed since you read it: read it again", s)
	case !s.Role:
	case command.BuiltinRoles[s.Name] != nil:
		return refusal(condNotAllowed, "%s is built in and can't be changed: use another name", s)
	case !validUser(s.Name) || len(c.Access.Roles)+len(c.Access.Tokens) > 0 || c.Access.Limits != command.Limits{}:
		return refusal(condInvalid,
			"a role can have only grants, and needs a name of 1 to %d bytes without control characters",
			command.MaxUserName)
	case !there && len(m.roles) >= maxRoles:
		return refusal(condLimit, "there are %d roles, which is the limit", maxRoles)
	case c.Delete:
		if users := m.usersOf(s); len(users) > 0 {
			return refusal(condLocked, "%d users have %s, such as %q: remove it from them first",
				len(users), s, users[0])
		}
	}
	for _, name := range c.Access.Roles {
		if _, ok := m.subjectInfo(command.Subject{Role: true, Name: name}); !ok {
			return refusal(condNotFound, "there is no role %.300q", name)
		}
	}
	return CheckAccess(&c.Access)
}

// CheckAccess refuses what no subject can be granted, in whatever state.
func CheckAccess(a *command.Access) *command.Refusal {
	if len(a.Grants) > command.MaxGrants || len(a.Roles) > command.MaxRoles || len(a.Tokens) > command.MaxTokens {
		return refusal(condInvalid, "at most %d grants, %d roles and %d tokens are possible", command.MaxGrants, command.MaxRoles, command.MaxTokens)
	}
	for _, g := range a.Grants {
		if g.Rights == 0 || g.Rights > command.AllRights {
			return refusal(condInvalid, "the grant for %+.300q must include at least one of %s",
				g.Pattern, command.AllRights)
		}
		if no := checkPattern(g.Pattern); no != nil {
			return no
		}
	}
	for _, t := range a.Tokens {
		if !validUser(t.Name) {
			return refusal(condInvalid, "a token needs a name of 1 to %d bytes without control characters",
				command.MaxUserName)
		}
	}
	return nil
}

// usersOf are those whom a subject's access concerns, by name.
func (m *Machine) usersOf(s command.Subject) []string {
	if !s.Role {
		return []string{s.Name}
	}
	return slices.DeleteFunc(sortedKeys(m.granted), func(name string) bool { return !slices.Contains(m.granted[name].Roles, s.Name) })
}

// changeAccessPut ends connections that lose a right here, rather than have their homes find out: so nothing is done with a right behind the entry that took it [8.13].
func (m *Machine) changeAccessPut(c *command.AccessPut) {
	permits := make(map[string]*command.Permit)
	for _, user := range m.usersOf(c.Subject) {
		if m.connsOf[user] > 0 {
			permits[user] = m.permit(user)
		}
	}
	e := command.Effect{Existed: m.dropAccess(c.Subject)}
	if !c.Delete {
		e.Number = m.grant(c.Subject, c.Access)
	}
	if !c.Subject.Role {
		m.reviewQuotas(c.Subject.Name)
	}
	for _, user := range sortedKeys(permits) {
		now := m.permit(user)
		if slices.ContainsFunc(permits[user].Grants, func(g command.Grant) bool {
			g.Rights &= command.ClientRights
			return g.Rights != 0 && !now.Includes(m.level.number, g)
		}) {
			now = nil
		}
		permits[user] = now
	}
	for _, id := range sortedKeys(m.conns) {
		x := m.conns[id]
		if permit, concerned := permits[x.client.key.principal]; permit != nil {
			m.tell(x, command.EffectPermit).Detail = permit
		} else if concerned {
			m.oust(x, refusal(condForced, "this user has lost a permission: connect again"))
		}
	}
	m.answer(nil, command.EffectUser, c.Request, &e)
}

// grant gives a subject that has no access one, and returns its revision.
func (m *Machine) grant(s command.Subject, what command.Access) uint64 {
	a := &access{object{marked: true}, AccessInfo{what, s, command.IndexPlace(m.index, min(m.place, command.MaxPlace))}}
	m.accessOf(s.Role)[s.Name] = a
	m.dirty.access = append(m.dirty.access, a)
	return a.Revision
}

// dropAccess takes a subject's access away, and says whether it had any.
func (m *Machine) dropAccess(s command.Subject) bool {
	a := m.accessOf(s.Role)[s.Name]
	if a == nil {
		return false
	}
	delete(m.accessOf(s.Role), s.Name)
	if a.gone = true; a.mark() {
		m.dirty.access = append(m.dirty.access, a)
	}
	return true
}

// keepRights is the step to levelAccess: the users of before go on with what they could do.
func (m *Machine) keepRights() {
	for _, name := range sortedKeys(m.users) {
		m.grant(command.Subject{Name: name}, command.Access{Roles: []string{command.RoleClient}})
	}
}

func (m *Machine) flushAccess() {
	for _, a := range m.dirty.access {
		key := append(putBools(appendKey(m.keyBuf[:0], m.group, keyAccess), a.Subject.Role), a.Subject.Name...)
		m.write(&a.object, key, func(dst []byte) []byte { return command.AppendAccess(putUint(dst, a.Revision), &a.Access) })
	}
	m.dirty.access = emptied(m.dirty.access)
}

func (m *loader) accessRecord(k, v *fields) (err error) {
	a := &access{object: object{stored: true}}
	a.Subject.Role = k.byte() != 0
	a.Subject.Name, a.Revision = string(k.take(len(k.b))), v.uint()
	if a.Access, err = command.DecodeAccess(v.b); err != nil {
		return stored(err)
	}
	m.accessOf(a.Subject.Role)[a.Subject.Name] = a
	if q := a.Limits.Quotas; q != (command.Quotas{}) {
		m.accounts.of(a.Subject.Name).quotas = q
	}
	return nil
}
