package state

import (
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxUsers bounds the users of a cluster: all are kept in memory.
const maxUsers = 10_000

// leastIterations is the fewest rounds that keys may have been made with (RFC 7677).
const leastIterations = 4096

// user is who may connect.
type user struct {
	object
	name    string
	keys    command.ScramKeys
	changed int64 // civil time, ms
}

// UserInfo is a user as the home checks it and admin shows it.
type UserInfo struct {
	Name string
	Keys command.ScramKeys
	// Changed is the civil time in ms of the last UserPut.
	Changed int64
}

func (u *user) info() UserInfo { return UserInfo{Name: u.name, Keys: u.keys, Changed: u.changed} }

// User is the user of that name.
func (m *Machine) User(name string) (UserInfo, bool) {
	u := m.access.users[name]
	if u == nil {
		return UserInfo{}, false
	}
	return u.info(), true
}

// Users lists all users by name.
func (m *Machine) Users() []UserInfo {
	all := make([]UserInfo, 0, len(m.access.users))
	for _, name := range sortedKeys(m.access.users) {
		all = append(all, m.access.users[name].info())
	}
	return all
}

// UserSeed is what the salts of unknown users are derived from: random, alike on all
// nodes, and told to nobody. Before the first user it is made of zeros.
func (m *Machine) UserSeed() [32]byte { return m.access.userSeed }

// validUser says whether a user may have that name. The home has prepared it; here only
// what would do harm is refused.
func validUser(name string) bool {
	if name == "" || len(name) > command.MaxUserName || name == command.Anonymous || !utf8.ValidString(name) {
		return false
	}
	for _, r := range name {
		if r < 0x20 || r >= 0x7f && r < 0xa0 {
			return false
		}
	}
	return true
}

func (ac *accessControl) checkUserPut(c *command.UserPut, p *plan) checkResult {
	u := ac.users[c.Name]
	switch {
	case c.Rule == command.UserChange && u == nil:
		return p.refuse(refusal(command.CondNotFound, "there is no user %.300q", c.Name))
	case c.Rule == command.UserNew && u != nil:
		return p.refuse(refusal(command.CondPrecondition, "user %.300q already exists", c.Name))
	case !validUser(c.Name):
		return p.refuse(refusal(command.CondNotAllowed,
			"%.300q can't be the name of a user: 1 to %d bytes of UTF-8 without control characters, not %s", c.Name,
			command.MaxUserName, command.Anonymous))
	case !c.Keys.None() && c.Keys.Iterations < leastIterations:
		return p.refuse(refusal(command.CondNotAllowed, "keys of %d iterations: at least %d are needed", c.Keys.Iterations,
			leastIterations))
	case u == nil && len(ac.users) >= maxUsers:
		return p.refuse(refusal(command.CondLimit, "there are %d users, which is the limit", maxUsers))
	}
	return proceed
}

func (ac *accessControl) changeUserPut(c *command.UserPut) {
	if !ac.guarded {
		ac.guarded, ac.userSeed = true, c.Seed
		ac.dirty.seed = true
	}
	u := ac.users[c.Name]
	if u == nil {
		u = &user{name: c.Name}
		ac.users[c.Name] = u
	}
	u.keys, u.changed = c.Keys, ac.cluster.civil.now
	ac.markUser(u)
	ac.entry.emitReply(nil, command.EffectUser).Request = c.Request
}

func (ac *accessControl) checkUserDelete(c *command.UserDelete, p *plan) checkResult {
	if ac.users[c.Name] == nil {
		return p.refuse(refusal(command.CondNotFound, "there is no user %.300q", c.Name))
	}
	return proceed
}

// mayOpen says whether connections of principal are let in: its home has checked the
// password, but the user may have been deleted meanwhile. Where no user was ever made
// there is only ANONYMOUS, which --dev alone lets in.
func (ac *accessControl) mayOpen(principal string) bool {
	return !ac.guarded || principal == command.Anonymous || ac.users[principal] != nil
}

func (ac *accessControl) markUser(u *user) {
	if u.mark() {
		ac.dirty.users = append(ac.dirty.users, u)
	}
}

func (u *user) encode(dst []byte) []byte {
	return command.AppendScramKeys(putInt(dst, u.changed), &u.keys)
}

func (ac *accessControl) flushUsers() {
	d := &ac.dirty
	if d.seed {
		d.seed = false
		ac.writer.keyBuf = appendKey(ac.writer.keyBuf[:0], ac.writer.group, keySeed)
		ac.writer.insert(ac.writer.keyBuf, ac.userSeed[:])
	}
	for _, u := range d.users {
		ac.writer.write(&u.object, append(appendKey(ac.writer.keyBuf[:0], ac.writer.group, keyUser), u.name...), u.encode)
	}
	d.users = emptied(d.users)
}

func (m *loader) user(k, v *fields) error {
	u := &user{object: object{stored: true}, name: string(k.take(len(k.b))), changed: v.int()}
	keys, err := command.DecodeScramKeys(v.b)
	if err != nil {
		return stored(err)
	}
	u.keys = keys
	m.access.users[u.name] = u
	return nil
}

// deleteUser forgets a user with its permissions and quotas. The caller ends its connections.
func (ac *accessControl) deleteUser(u *user) {
	delete(ac.users, u.name)
	ac.dropAccess(command.Subject{Name: u.name})
	ac.reviewQuotas(u.name)
	u.gone = true
	ac.markUser(u)
}
