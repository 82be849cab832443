package gatewaytest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

var grantPatterns = []string{
	"#", "#", "*", "sales.#", "sales.#", "sales.*", "hr.*", "orders", "fresh", "service", "DLQ.#", "temp-queue",
}

// grants judge access as the manual describes it, by regular expressions and not by the code under test.
type grants []command.Grant

func drawGrants(u *User) (list grants) {
	for _, i := range u.Perm(len(grantPatterns))[:1+u.IntN(3)] {
		g := command.Grant{Pattern: grantPatterns[i], Perms: Pick(u, command.AllPerms, command.ClientPerms,
			command.ClientPerms, command.PermSend, command.Permission(1+u.IntN(int(command.AllPerms))))}
		if !slices.ContainsFunc(list, func(other command.Grant) bool { return other.Pattern == g.Pattern }) {
			list = append(list, g)
		}
	}
	return list
}

// allow reports whether a grant gives one of the permissions on an address.
func (list grants) allow(rights command.Permission, address string) bool {
	if command.IsTemporary(address) {
		address, _, _ = strings.Cut(address, ":")
	}
	origin, dead := strings.CutPrefix(address, "DLQ.")
	return slices.ContainsFunc(list, func(g command.Grant) bool {
		covers := grantExpressions[g.Pattern].MatchString
		return g.Perms&rights != 0 && covers("."+address) && (!dead || g.Pattern == "DLQ.#" || covers("."+origin))
	})
}

// allowName reports whether the grants allow a temporary queue or topic with a name.
func (list grants) allowName(name string) bool {
	requests, isRequestor := strings.CutSuffix(name, "."+otherUUID)
	return uuid.MatchString(name) || strings.HasPrefix(name, "temporary_destination://") ||
		isRequestor && list.allow(command.PermSend, requests) || command.IsTemporary(name) ||
		list.allow(command.PermCreate, name) && list.allow(command.PermConsume, name)
}

var uuid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

var grantExpressions = func() map[string]*regexp.Regexp {
	all := map[string]*regexp.Regexp{}
	words := strings.NewReplacer(".*", `\.[^.]*`, ".#", `(\.[^.]*)*`, ".", `\.`)
	for _, text := range grantPatterns {
		all[text] = regexp.MustCompile("^" + words.Replace("."+text) + "$")
	}
	return all
}()
