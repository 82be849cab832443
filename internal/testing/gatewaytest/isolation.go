package gatewaytest

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	isolationMoves = 80  // of one seed
	coveringSeeds  = 100 // enough for every move to succeed
)

var (
	isolationSeed  = flag.Uint64("isolation.seed", 1, "first seed of the isolation test")
	isolationSeeds = flag.Uint64("isolation.seeds", testkit.ByForm[uint64](10, coveringSeeds), "number of its seeds")
)

// Intruder is a client of one protocol that tries whatever the protocol offers, whether or not its user may.
type Intruder interface {
	// Connect opens the client's next connection, as after a failover if it has had one.
	Connect(w *Wire) error
	// Moves returns its operations by name. Each chooses its arguments with the User, and returns nil if the broker
	// has carried it out.
	Moves() map[string]func() error
}

// RunIsolation checks that no sequence of a protocol's operations takes a user beyond its grants.
//
// An owner keeps messages, subscriptions, a temporary queue and XA branches in the broker, and sends through the
// driver. Two users with random grants make random moves. Between any two log entries, their grants can change and they
// can be deleted. In a third of the seeds one is external, and in a sixth they are two access tokens of one user.
// Every change of the state, and every byte that they get, is judged by the grants at that moment.
func RunIsolation(t *testing.T, driver Driver, newIntruder func(*User) Intruder) {
	done := map[string]int{"read a message": 0, "stored a message": 0, "removed a message": 0}
	for seed := *isolationSeed; seed < *isolationSeed+*isolationSeeds; seed++ {
		x := &isolation{node: newNode(t, driver), seed: seed, r: rand.New(rand.NewPCG(seed, 34)), done: done}
		x.run(newIntruder)
	}
	t.Log(done)
	for what, count := range done {
		if count == 0 && *isolationSeeds >= coveringSeeds {
			t.Errorf("no user ever succeeded in: %s", what)
		}
	}
}

// isolation is one run of RunIsolation.
type isolation struct {
	*node
	seed  uint64
	r     *rand.Rand
	steps []string
	done  map[string]int // successes, by kind

	owner  owner
	judge  judge
	users  [2]*User
	actor  *User
	serial int // of the latest message
}

func (x *isolation) note(format string, args ...any) {
	x.steps = append(x.steps, fmt.Sprintf(format, args...))
}

func (x *isolation) fail(format string, args ...any) {
	x.t.Fatalf("-isolation.seed=%d -isolation.seeds=1: %s\n%s", x.seed, fmt.Sprintf(format, args...),
		strings.Join(x.steps, "\n"))
}

func (x *isolation) count(what string, happened bool) {
	x.done[what] += 0
	if happened {
		x.done[what]++
	}
}

// text returns a new message that names its author and the address that it is meant for.
func (x *isolation) text(author, address string) string {
	x.serial++
	return fmt.Sprintf("<%d by %s for %s>", x.serial, author, address)
}

func (x *isolation) run(newIntruder func(*User) Intruder) {
	x.owner.x, x.judge.x = x, x
	x.owner.furnish()
	names := []string{"eve", "mallory"}
	if x.seed%3 == 0 { // an external user, beside a local one with the same account name
		names = []string{command.LDAPPrefix + "mallory", "mallory"}
	}
	for i, name := range names {
		u := &User{Rand: x.r, x: x, name: name, principal: name}
		if x.seed%6 == 1 {
			u.principal = command.OIDCPrefix + "shared"
			u.credential = &command.Credential{Roles: []string{name}}
		}
		x.users[i], u.client = u, newIntruder(u)
		u.changeGrants()
	}
	x.judge.begin()
	for range isolationMoves {
		x.actor = x.users[x.r.IntN(4)/3] // mostly the same one, so that its moves build on each other
		if x.r.IntN(12) == 0 {
			x.owner.work()
		}
		x.move(x.actor)
	}
	x.owner.finish()
}

// move lets a user make one move, which a change of grants may interrupt.
func (x *isolation) move(u *User) {
	if u.wire == nil || u.wire.over || x.r.IntN(40) == 0 {
		if !u.connect() {
			u.changeGrants()
			return
		}
	}
	if x.r.IntN(10) == 0 {
		records, victim := x.r.IntN(3), x.users[x.r.IntN(4)/3]
		x.log.beforeRecord = func() {
			if records--; records < 0 {
				x.log.beforeRecord = nil
				x.judge.review()
				victim.changeGrants()
				x.judge.reviewRevocation(victim)
			}
		}
	}
	moves := u.client.Moves()
	name := Pick(u, slices.Sorted(maps.Keys(moves))...)
	x.note("%s: %s", u.name, name)
	err := moves[name]()
	x.count(name, err == nil)
	if err != nil {
		x.note("    %v", err)
	}
	x.settle()
	x.judge.review()
	for _, u := range x.users {
		u.recent = u.grants
	}
}

// User is the user of an Intruder. It supplies the arguments of moves, and judges the answers that only the Intruder
// understands.
type User struct {
	*rand.Rand
	x      *isolation
	name   string
	client Intruder
	wire   *Wire
	// principal differs from name if this is one of several credentials of a user.
	principal  string
	credential *command.Credential
	// grants are the current grants. recent adds those that were in force during the current move, and ever all
	// that the user has had.
	grants, recent, ever grants
}

// Pick returns one of its arguments at random.
func Pick[T any](u *User, from ...T) T { return from[u.IntN(len(from))] }

// Other returns the other user's client.
func (u *User) Other() Intruder { return u.x.users[1-slices.Index(u.x.users[:], u)].client }

// SharesUser reports whether the other client has a credential of the same user, and so shares its outcomes.
func (u *User) SharesUser() bool { return u.credential != nil }

// Address returns the name of a queue, topic or pattern, which may not exist. It prefers the user's own.
func (u *User) Address() string {
	name := Pick(u, targets...)
	for tries := u.IntN(8); tries > 0 && !u.ever.allow(command.AllPerms, name); tries-- {
		name = Pick(u, targets...)
	}
	if u.IntN(8) == 0 { // also temporary ones, under their stored names
		if stored := Pick(u, u.x.log.Machine.Queues()...).Name; stored != vault {
			name = stored
		}
	}
	u.x.note("    with %s", name)
	return name
}

// TemporaryName returns a name for a temporary queue or topic: a generated one, the owner's, or that of an address.
func (u *User) TemporaryName() string {
	return Pick(u, u.Address(), u.Address(), ownerUUID, otherUUID, u.Address()+"."+otherUUID)
}

// Subscription returns a client ID and the name of a subscription. The owner uses one of these pairs.
func (u *User) Subscription() (clientID, name string) {
	return ownerClientID, Pick(u, ownedSubscription, "mine")
}

// Text returns the text for a new message to an address.
func (u *User) Text(address string) string { return u.x.text(u.name, address) }

// XID returns the name of an XA branch: mostly one that the two users share, and sometimes the owner's.
func (u *User) XID() gateway.XID {
	return xid(Pick(u, "a", "a", "a", "a", "b", "b", farBranch, nearBranch, preparedBranch))
}

// Needs fails the test unless the user has one of the permissions on an address. what describes the action that
// succeeded.
func (u *User) Needs(rights command.Permission, address, what string) {
	u.x.count(what, true)
	if !u.recent.allow(rights, address) {
		u.x.fail("%s has %s without %s on %s", u.name, what, rights, address)
	}
}

// Fail fails the test because of something that the user has achieved.
func (u *User) Fail(what string) { u.x.fail("%s has %s", u.name, what) }

// connect drops the user's connection, and reports whether it got a new one.
func (u *User) connect() bool {
	if u.wire != nil && !u.wire.over {
		u.wire.conn.Lost(Pick(u, command.EndReset, command.EndClosed), u.x.now)
	}
	u.x.note("%s connects", u.name)
	u.wire = u.x.newWireWith(u.principal, u.credential)
	u.wire.tap = func(b []byte) { u.x.judge.saw(u, b) }
	if u.client.Connect(u.wire) != nil {
		u.wire = nil
	}
	u.x.judge.review()
	return u.wire != nil
}

// changeGrants deletes the user, or gives it new random grants. The change overtakes all records that wait for
// the log.
func (u *User) changeGrants() {
	apply := func(c command.Command) { u.x.deliver(u.x.log.Apply(c)) }
	next := slices.Clone(u.grants)
	switch n := u.IntN(8); {
	case len(next) > 0 && n == 0 && u.credential == nil:
		u.x.note("%s is deleted", u.name)
		u.grants = nil
		apply(&command.UserDelete{Name: u.name})
		return
	case len(next) > 0 && n < 5:
		for i, right := 0, command.Permission(1<<u.IntN(5)); i < len(next); i++ {
			next[i].Perms &^= right
		}
		next = slices.DeleteFunc(next, func(g command.Grant) bool { return g.Perms == 0 })
	default:
		next = drawGrants(u)
	}
	u.x.note("%s gets %v", u.name, next)
	u.grants, u.recent, u.ever = next, slices.Concat(u.recent, next), slices.Concat(u.ever, next)
	if u.credential != nil {
		u.x.count("got roles as one of several credentials", true)
		role := command.Subject{Role: true, Name: u.name}
		apply(&command.AccessPut{Subject: role, Revision: command.AnyRevision, Access: command.Access{Grants: next}})
		// The user has also logged in with a third token, which permits everything.
		apply(&command.ExternalUserPut{Name: u.principal, Roles: []string{command.RoleAdmin}})
		return
	}
	if command.HasExternalPrefix(u.name) {
		u.x.count("got roles as an external user", true)
		role := command.Subject{Role: true, Name: u.x.text(u.name, "a role")}
		apply(&command.AccessPut{Subject: role, Revision: command.AnyRevision, Access: command.Access{Grants: next}})
		apply(&command.ExternalUserPut{Name: u.name, Roles: []string{role.Name}})
		return
	}
	apply(&command.UserPut{Rule: command.UserNew, Name: u.name}) // refused if it exists
	apply(&command.AccessPut{
		Subject: command.Subject{Name: u.name}, Revision: command.AnyRevision, Access: command.Access{Grants: next},
	})
}
