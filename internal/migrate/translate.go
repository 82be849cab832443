package migrate

import (
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// The names by which grants know all temporary addresses.
const (
	temporaryQueue = "temp-queue"
	temporaryTopic = "temp-topic"
)

// oldBroker answers what the old broker did with an address. A name is one of OncemQ's, and may be a witness. There
// are several answers if it represents several old addresses, or if the files leave the answer open; never none.
type oldBroker interface {
	// patterns returns the patterns that tell apart all names with different answers, except for declared names.
	patterns() []string
	// owns reports whether an undeclared name is one of the old broker's own, which mean nothing in OncemQ.
	owns(name string) bool
	policies(name string) []policy
	permissions(name string) []ruling
	// management returns the permissions that roles had on every address, because they could manage the broker.
	management() ruling
}

// ruling is what the roles of the old broker could do with an address.
type ruling struct {
	// from is the rule that applied, or nil. scope names its addresses for a note.
	from  *element
	scope string
	// permissions is by role, and may be shared.
	permissions map[string]command.Permission
	// namesDeadLetters is set if the rule was written for names that begin with DLQ.
	namesDeadLetters bool
	// confined has the roles that had consume on a topic, but no way to all its messages. They do not get consume,
	// because it would let them subscribe.
	confined map[string]bool
	// lacked returns the old permissions that a role lacked to subscribe to the address, or to create it if it is
	// temporary. It is nil if the old broker had none for that.
	lacked func(role string) []string
	// together returns the permissions of a user with several roles. It is nil if those of the roles simply add up.
	together func(roles []string) command.Permission
}

// gives returns the permissions of a user with these roles.
func (x *ruling) gives(roles []string) (all command.Permission) {
	if len(roles) > 1 && x.together != nil {
		return x.together(roles)
	}
	for _, role := range roles {
		permissions := x.permissions[role]
		if x.confined[role] {
			permissions &^= command.PermConsume
		}
		all |= permissions
	}
	return all
}

// probe is a declared address or a witness, with the old broker's answers.
type probe struct {
	witness
	declared bool
	policies []policy
	rulings  []ruling
}

func (p *probe) temporary() bool {
	return !p.declared && (p.name == temporaryQueue || p.name == temporaryTopic)
}

func isDeadLetterQueue(name string) bool { return strings.HasPrefix(name, command.DeadLetterPrefix) }

// translateBroker returns a result without notes.
func translateBroker(r *report, old oldBroker, declared *addresses, users *users) (*Result, error) {
	probes, err := ask(old, declared)
	if err != nil {
		return nil, err
	}
	management := old.management()
	roles := writeRoles(r, probes, management, users)
	file := &definitions.File{
		Queues: declared.names(adminapi.KindQueue), Topics: declared.names(adminapi.KindTopic),
		Policies: writePolicies(r, probes), Roles: roles.access, Users: users.finish(roles),
	}
	return &Result{Definitions: file, Checked: len(probes), roles: roles.names},
		verify(file, roles, probes, management)
}

// ask returns the probes from the least to the most specific pattern.
func ask(old oldBroker, declared *addresses) ([]*probe, error) {
	all, err := witnesses(append(old.patterns(), command.DeadLetterPrefix+command.AnyWords))
	if err != nil {
		return nil, err
	}
	temporary := []string{temporaryQueue, temporaryTopic}
	all = slices.DeleteFunc(all, func(w witness) bool {
		_, routing := command.CutPrefix(w.name)
		return declared.byName[w.name] != nil || slices.Contains(temporary, w.name) || old.owns(w.name) ||
			routing != command.AnyRouting || strings.HasPrefix(w.name, "$")
	})
	exact := slices.Concat(temporary, declared.names(adminapi.KindQueue), declared.names(adminapi.KindTopic))
	for _, name := range slices.Compact(slices.Sorted(slices.Values(exact))) {
		all = append(all, witness{pattern: name, name: name})
	}
	probes := make([]*probe, len(all))
	for i, w := range all {
		probes[i] = &probe{witness: w, declared: declared.byName[w.name] != nil, rulings: old.permissions(w.name)}
		if !probes[i].temporary() { // no policy can name those
			probes[i].policies = old.policies(w.name)
		}
	}
	return probes, nil
}

// canName reports whether a policy or grant can have this pattern.
func canName(p string) bool {
	_, err := adminapi.ParsePolicy(p, nil)
	return err == nil
}
