package state

import (
	"strings"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// A command's check step only reads, and leaves its findings in the plan p for the change step, which cannot fail.
// The mark methods queue an object to be written to disk at the end of the log entry.

// maxUsers limits the number of local users, and that of external ones, because all of them are kept in memory.
const maxUsers = 10_000

// minIterations is the lowest SCRAM iteration count that is accepted (RFC 7677).
const minIterations = 4096

// user is a name that may connect, with its credentials.
type user struct {
	persistence
	name    string
	keys    command.ScramKeys
	changed int64 // wall-clock time of the last UserPut, in ms
	// external is set if the account is in a directory or at an identity provider. It then has no keys.
	external bool
}

// UserInfo describes a user, for authentication and for the admin API.
type UserInfo struct {
	Name string
	Keys command.ScramKeys
	// Changed is the wall-clock time of the last UserPut, in ms.
	Changed int64
	// External is set if the account is in a directory or at an identity provider.
	External bool
}

func (u *user) info() UserInfo {
	return UserInfo{Name: u.name, Keys: u.keys, Changed: u.changed, External: u.external}
}

// User returns the local user with that name.
func (v *View) User(name string) (UserInfo, bool) {
	u := v.access.users[name]
	if u == nil || u.external {
		return UserInfo{}, false
	}
	return u.info(), true
}

// HasUsers reports whether there is a local or an external user.
func (v *View) HasUsers() bool { return len(v.access.users) > 0 }

// Users returns all local and external users, sorted by name.
func (v *View) Users() []UserInfo { return whole(v.UsersPage(WholeList, 0)) }

// UserSeed returns the secret from which fake SCRAM salts are derived, so that a login attempt does not reveal
// whether a user exists. It is random and equal on all nodes, and must not be disclosed. It is zero until the
// first user is created.
func (v *View) UserSeed() [32]byte { return v.access.userSeed }

// validUser reports whether name is a valid user name. The node that proposed the command has already
// normalized the name, so this rejects only names that are empty, too long, reserved, not UTF-8 or contain
// control characters.
func validUser(name string) bool {
	if name == "" || len(name) > command.MaxUserName || name == command.Anonymous || !utf8.ValidString(name) {
		return false
	}
	for _, r := range name {
		if isControl(r) {
			return false
		}
	}
	return true
}

func (ac *accessControl) checkUserPut(c *command.UserPut, p *plan) checkResult {
	u := ac.users[c.Name]
	switch {
	case u != nil && u.external:
		return p.refuse(refusal(command.CondNotAllowed, "user %q is external, so it has no password here", c.Name))
	case c.Rule != command.UserNew && u == nil:
		return p.refuse(refusal(command.CondNotFound, "there is no user %.300q", c.Name))
	case c.Rule == command.UserNew && u != nil:
		return p.refuse(refusal(command.CondPrecondition, "user %.300q already exists", c.Name))
	case !validUser(c.Name):
		return p.refuse(refusal(command.CondNotAllowed,
			"%.300q can't be the name of a user: 1 to %d bytes of UTF-8 without control characters, not %s", c.Name,
			command.MaxUserName, command.Anonymous))
	case !c.Keys.None() && c.Keys.Iterations < minIterations:
		return p.refuse(refusal(command.CondNotAllowed, "keys of %d iterations: at least %d are needed", c.Keys.Iterations,
			minIterations))
	case c.Keys.Retains() && (u == nil || !mayRetain(&c.Keys, &u.keys)):
		return p.refuse(refusal(command.CondLocked, "the password of %.300q was changed meanwhile; try again", c.Name))
	case u == nil && len(ac.users)-ac.externals >= maxUsers:
		return p.refuse(refusal(command.CondLimit, "there are %d users, which is the limit", maxUsers))
	}
	return proceed
}

// mayRetain keeps a change that was prepared before another from reviving the password which that one has ended.
func mayRetain(next, current *command.ScramKeys) bool {
	return next.Previous.Stored256 == current.Stored256 || next.Retained == current.Retained
}

func (ac *accessControl) changeUserPut(c *command.UserPut, _ *plan) {
	if !ac.requireUser {
		ac.requireUser = true
		ac.userSeed = c.Seed
		ac.offersPlain = ac.cluster.has(command.PlainByDefault)
		ac.dirty.seed = true
	}
	u := ac.users[c.Name]
	if u == nil {
		u = &user{name: c.Name}
		ac.addUser(u)
	}
	if c.Rule == command.UserDiscardOld {
		u.keys.Retained = command.RetainedKeys{}
	} else {
		u.keys = c.Keys
	}
	u.changed = ac.cluster.wall.now
	ac.markUser(u)
	ac.entry.emitReply(nil, command.EffectUser).Request = c.Request
}

func (ac *accessControl) checkUserDelete(c *command.UserDelete, p *plan) checkResult {
	if ac.users[c.Name] == nil {
		return p.refuse(refusal(command.CondNotFound, "there is no user %.300q", c.Name))
	}
	return proceed
}

// mayOpen reports whether principal may open a connection. The node that accepted the connection has checked
// the password, but the user may have been deleted since. If the cluster never had a user, any principal
// passes. ANONYMOUS always passes, because nodes admit it only if they run with --dev.
func (ac *accessControl) mayOpen(principal string) bool {
	return !ac.requireUser || principal == command.Anonymous || principal == command.BridgePrincipal ||
		ac.users[principal] != nil
}

func (ac *accessControl) markUser(u *user) { markDirty(&ac.dirty.users, u, &u.persistence) }

func (u *user) encode(dst []byte) []byte {
	if u.external {
		return append(putInt(dst, u.changed), externalMark)
	}
	return command.AppendScramKeys(putInt(dst, u.changed), &u.keys)
}

func (ac *accessControl) flushUsers() {
	d := &ac.dirty
	if d.seed {
		d.seed = false
		value := ac.userSeed[:]
		if ac.offersPlain {
			value = append(value, 1)
		}
		ac.writer.insert(ac.writer.key(keys.Seed), value)
	}
	for _, u := range d.users {
		ac.writer.write(&u.persistence, append(ac.writer.key(keys.User), u.name...), u.encode)
	}
	d.users = resetList(d.users)
}

func (m *loader) user(k, v *varint.Reader) error {
	u := &user{persistence: persistence{stored: true}, name: string(k.Rest()), changed: v.Int()}
	rest := v.Rest()
	if u.external = len(rest) == 1 && rest[0] == externalMark; u.external {
		rest = nil
		m.access.externals++
	}
	scram, err := command.DecodeScramKeys(rest)
	if err != nil {
		return stateError(err)
	}
	u.keys = scram
	m.access.addUser(u)
	return nil
}

// Compare orders users by name.
func (u *user) Compare(other *user) int { return strings.Compare(u.name, other.name) }

// addUser registers a new or loaded user.
func (ac *accessControl) addUser(u *user) {
	ac.users[u.name] = u
	ac.userOrder.Add(u)
}

// deleteUser deletes a user with its permissions and quotas. The caller ends its connections.
func (ac *accessControl) deleteUser(u *user) {
	delete(ac.users, u.name)
	ac.userOrder.Remove(u)
	if u.external {
		ac.externals--
	}
	ac.dropAccess(command.Subject{Name: u.name})
	ac.reviewQuotas(u.name)
	u.gone = true
	ac.markUser(u)
}
