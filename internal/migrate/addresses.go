package migrate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// oldAddress is an address of the old broker.
type oldAddress struct {
	// name is what the old broker's rules saw, which may have a prefix such as "jms.queue.".
	name, kind string
	// queues has the declarations with settings of their own. A nil one represents queues that clients create.
	queues []*element
	// given is set if the user has said that clients created it, and guessed if only a divert names it.
	given, guessed bool
}

// addresses collects the queues and topics that the files declare.
type addresses struct {
	r *report
	// byName has the old addresses whose clients reach each name. The first gives it its kind.
	byName map[string][]*oldAddress
}

func newAddresses(r *report) *addresses { return &addresses{r: r, byName: map[string][]*oldAddress{}} }

// kind returns the empty string for a name that is not declared.
func (a *addresses) kind(name string) string {
	if all := a.byName[name]; all != nil {
		return all[0].kind
	}
	return ""
}

func (a *addresses) names(kind string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(a.byName)), func(name string) bool { return a.kind(name) != kind })
}

// declare adds an address, and returns it with its name in OncemQ. If it cannot have that name, or another address has
// it, declare explains why in a note that covers e, and returns no name.
func (a *addresses) declare(e *element, oldName, kind string) (old *oldAddress, name string) {
	old = &oldAddress{name: oldName, kind: kind}
	name, _ = command.CutPrefix(oldName)
	err := checkAddress(name)
	if err == nil {
		a.byName[name] = append(a.byName[name], old)
		if first := a.byName[name][0]; first.kind != kind {
			err = errors.New("a " + first.kind + " has the same name, and a name cannot be both; rename one")
		} else if first.name != oldName {
			err = fmt.Errorf("it and %q both become %q, so their messages would mix; rename one", first.name, name)
		}
	}
	if err != nil {
		a.r.leaveOut(Unsupported, e, "%v", err)
		return old, ""
	}
	return old, name
}

// checkAddress returns an error unless clients can use a queue with this name.
func checkAddress(name string) error {
	switch {
	case command.IsWildcard(name):
		return errors.New("a wildcard is not declared; consumers can subscribe to it as it is")
	case strings.Contains(name, "::"):
		return errors.New(`a name cannot contain "::"`)
	}
	return cmp.Or(adminapi.CheckName(name), adminapi.CheckNoPrefix(name))
}

// withoutPrefix returns the name that an old address has in OncemQ.
func withoutPrefix(old string) string {
	name, _ := command.CutPrefix(old)
	return name
}
