package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
	"github.com/oncemq/oncemq/internal/input"
)

// The permission types of Artemis. Read only.
var (
	// addressPermissions has the types that a role needs together for each of OncemQ's permissions.
	addressPermissions = map[command.Permission][]string{
		command.PermSend: {"send"}, command.PermConsume: {"consume"}, command.PermBrowse: {"browse"},
		command.PermCreate: {"createDurableQueue", "createAddress"},
		command.PermDelete: {"deleteDurableQueue", "deleteAddress"},
	}
	managementPermissions = []string{"manage", "view", "edit"}
	temporaryPermissions  = []string{
		"createNonDurableQueue", "deleteNonDurableQueue", "createTempQueue", "deleteTempQueue",
	}
	allPermissions = slices.Concat(slices.Concat(slices.Collect(maps.Values(addressPermissions))...),
		managementPermissions, temporaryPermissions)
)

// securitySettings works out permissions as Artemis does: only the most specific match of an address counts.
type securitySettings struct {
	r     *report
	names *artemisNames
	// security has the rules from the least to the most specific.
	security []*rule
	// perQueue has the rules for ADDRESS::QUEUE, by address and queue. They replace the address's rule for that queue.
	perQueue map[string]map[string]*rule
	// holders has the roles by permission type, and granted has OncemQ's permissions by role.
	holders map[*rule]map[string][]string
	granted map[*rule]map[string]command.Permission
	// temporary is the name under which a temporary address without a prefix is checked.
	temporary string
	// checksOperations is set if a management message needs view or edit as well as manage.
	checksOperations bool
	// shared returns further addresses whose rules governed the queues named DLQ.NAME.
	shared func() []*oldAddress
}

func readSecurity(r *report, config *element, names *artemisNames, settings *addressSettings) *securitySettings {
	s := &securitySettings{
		r: r, names: names, perQueue: map[string]map[string]*rule{}, holders: map[*rule]map[string][]string{},
		granted: map[*rule]map[string]command.Permission{}, temporary: anyWord, shared: settings.sharedDeadLetterAddresses,
		checksOperations: r.boolean(config.peek("management-message-rbac")),
	}
	if namespace := r.text(config.peek("uuid-namespace")); namespace != "" {
		s.temporary = namespace + names.syntax.delimiter + anyWord
	}
	elements := config.all(securityPath...)
	slices.Reverse(elements) // of several with the same match, the last counts
	for _, x := range names.readRules(r, elements, nil) {
		s.readPermissions(x)
		if address, queue, ok := strings.Cut(x.text, "::"); ok {
			if s.perQueue[address] == nil {
				s.perQueue[address] = map[string]*rule{}
			}
			s.perQueue[address][queue] = x
			r.note(Changed, x.e, "grants name addresses, not their queues; a role needs a permission on both to keep it")
			continue
		}
		s.security = append(s.security, x)
		if names.isForManagement(x) {
			r.note(Manual, x.e, "it is for the old broker's own addresses; give operators the role admin or monitor")
		} else if x.pattern == "" {
			r.note(Changed, x.e, "%s; only the declared addresses follow it exactly", wholeWords)
		}
	}
	return s
}

func (s *securitySettings) readPermissions(x *rule) {
	holders := map[string][]string{}
	for _, e := range x.e.all("permission") {
		kind := s.r.required(e, "type")
		roles := nameList(s.r.text(e.take("roles")))
		holders[kind] = append(holders[kind], roles...)
		if slices.Contains(temporaryPermissions, kind) && !s.names.isForManagement(x) {
			s.r.note(Changed, e, "every user who may send or consume can use temporary queues, not only %s; "+
				"subscribing needs consume", cmp.Or(strings.Join(roles, ", "), "some"))
		} else if !slices.Contains(allPermissions, kind) {
			s.r.note(Unsupported, e, "there is no such permission%s",
				input.DidYouMean(kind, slices.Sorted(slices.Values(allPermissions))))
		}
	}
	holders["createNonDurableQueue"] = append(holders["createNonDurableQueue"], holders["createTempQueue"]...)
	if s.names.syntax.hornetQ || s.names.wildFly {
		holders["browse"] = holders["consume"]
	}
	s.holders[x], s.granted[x] = holders, map[string]command.Permission{}
	for _, permission := range slices.Sorted(maps.Keys(addressPermissions)) {
		kinds := s.kindsOf(permission)
		first, last := holders[kinds[0]], holders[kinds[len(kinds)-1]]
		for _, role := range slices.Concat(first, last) {
			if slices.Contains(first, role) && slices.Contains(last, role) {
				s.granted[x][role] |= permission
			} else if !s.names.isForManagement(x) {
				s.r.note(Changed, x.e, "the role %q does not get %s, which covers both %s", role, permission,
					strings.Join(kinds, " and "))
			}
		}
	}
}

// kindsOf returns the permission types that a user needs together for one of OncemQ's permissions.
func (s *securitySettings) kindsOf(permission command.Permission) []string {
	if s.names.prefixed { // these versions had no permissions for addresses
		return addressPermissions[permission][:1]
	}
	return addressPermissions[permission]
}

// governing returns the rules that can be the most specific one for an address. A nil one means that none matches.
func (s *securitySettings) governing(address string) (rules []*rule) {
	var certain *rule
	for _, x := range slices.Backward(s.security) {
		if certain != nil && !slices.Equal(x.rank, certain.rank) {
			break
		}
		if c := s.names.applies(x, address); c == always {
			rules, certain = slices.Insert(rules, 0, x), x
		} else if c == sometimes {
			rules = append(rules, x)
		}
	}
	if certain == nil {
		rules = slices.Insert(rules, 0, nil)
	}
	return rules
}

func (s *securitySettings) permissions(name string) (all []ruling) {
	for _, address := range s.checkedAs(name) {
		rules := s.governing(address.name)
		for _, queue := range address.queues {
			queueName := address.name
			if queue != nil {
				queueName = queue.label()
			}
			if x := s.perQueue[address.name][queueName]; x != nil && address.kind != adminapi.KindTopic {
				rules = append(rules, x)
			}
		}
		for _, x := range rules {
			answer := ruling{scope: strconv.Quote(showWitness(address.name))}
			if x != nil {
				answer = ruling{
					from: x.e, scope: strconv.Quote(x.text), permissions: s.granted[x],
					namesDeadLetters: x.namesDeadLetters(), confined: s.confined(x, address, name),
					together: func(roles []string) command.Permission { return s.together(x, address, roles) },
				}
			}
			if address.kind != adminapi.KindQueue {
				answer.lacked = func(role string) []string { return s.lacked(x, role, name) }
			}
			all = append(all, answer)
		}
	}
	return all
}

// together implements ruling.together for an address that x governs.
func (s *securitySettings) together(x *rule, address *oldAddress, roles []string) (all command.Permission) {
	lacks := func(kind string) bool { return !s.holds(x, kind, roles...) }
	for permission := range addressPermissions {
		if !slices.ContainsFunc(s.kindsOf(permission), lacks) {
			all |= permission
		}
	}
	if address.kind == adminapi.KindTopic && !s.reachesAll(x, address, roles...) {
		all &^= command.PermConsume
	}
	return all
}

// reachesAll reports whether a user with these roles could create a queue on a topic, or read one without a filter.
func (s *securitySettings) reachesAll(x *rule, topic *oldAddress, roles ...string) bool {
	reads := func(queue string) bool { return s.holds(cmp.Or(s.perQueue[topic.name][queue], x), "consume", roles...) }
	return s.holds(x, "createDurableQueue", roles...) || s.holds(x, "createNonDurableQueue", roles...) ||
		slices.ContainsFunc(s.names.unfiltered[topic.name], reads)
}

// confined returns and reports the roles that x lets consume from a declared topic, but that could neither create a
// queue there nor read one without a filter.
func (s *securitySettings) confined(x *rule, address *oldAddress, name string) map[string]bool {
	if address.kind != adminapi.KindTopic {
		return nil
	}
	roles := map[string]bool{}
	for _, role := range s.holders[x]["consume"] {
		if s.reachesAll(x, address, role) {
			continue
		}
		roles[role] = true
		s.r.note(Changed, x.e, "the role %q does not get consume on the topic %q: it could neither create a queue "+
			"there nor read one without a filter, and consume would let it subscribe to every message; to allow that, "+
			"run for each of its users: oncemq grant set USER %s", role, name, shellWord(name+"=consume"))
	}
	return roles
}

// lacked implements ruling.lacked for a name that x governs.
func (s *securitySettings) lacked(x *rule, role, name string) []string {
	declared := s.names.declared.byName[name] != nil
	needed := []string{"createDurableQueue", "createNonDurableQueue"}
	if !declared && (name == temporaryQueue || name == temporaryTopic) {
		needed = needed[1:]
	}
	if !declared && !s.names.prefixed { // a wildcard subscription and a temporary queue each created an address
		needed = append(needed, "createAddress")
	}
	return slices.DeleteFunc(needed, func(kind string) bool { return s.holds(x, kind, role) })
}

// holds reports whether x gives a permission type to any of the roles.
func (s *securitySettings) holds(x *rule, kind string, roles ...string) bool {
	return slices.ContainsFunc(s.holders[x][kind], func(role string) bool { return slices.Contains(roles, role) })
}

// checkedAs returns the addresses whose permissions a role needs for a name.
func (s *securitySettings) checkedAs(name string) []*oldAddress {
	if s.names.declared.byName[name] != nil {
		return s.names.declared.byName[name]
	}
	if isDeadLetterQueue(name) {
		return append(s.names.oldAddresses(name, s.security), s.shared()...)
	}
	if name != temporaryQueue && name != temporaryTopic {
		return s.names.oldAddresses(name, s.security)
	}
	plain, prefixed := &oldAddress{name: s.temporary}, &oldAddress{
		name: "jms." + strings.ReplaceAll(name, "-", "") + "." + anyWord,
	}
	isNamed := func(x *rule) bool { return strings.HasPrefix(x.text, "jms.") && x.test(prefixed.name) != never }
	switch {
	case s.names.prefixed:
		return []*oldAddress{prefixed}
	case slices.ContainsFunc(s.security, isNamed):
		return []*oldAddress{plain, prefixed}
	}
	return []*oldAddress{plain}
}

// management translates manage, which Artemis checks on its management address, and view and edit, which it checks on
// a name for each operation. Only a role that had one of them on all those names gets it.
func (s *securitySettings) management() ruling {
	operations := s.operationRules()
	governing := map[string][]*rule{
		"manage": s.governing(s.names.managementAddress), "view": operations, "edit": operations,
	}
	granted := map[string]command.Permission{
		"manage": command.PermManage | command.PermView, "view": command.PermView, "edit": command.PermManage,
	}
	all := ruling{permissions: map[string]command.Permission{}}
	all.together = func(roles []string) (permissions command.Permission) {
		for kind, rules := range governing {
			lacks := func(y *rule) bool { return !s.holds(y, kind, roles...) }
			if len(rules) > 0 && !slices.ContainsFunc(rules, lacks) && (kind != "manage" || !s.checksOperations) {
				permissions |= granted[kind]
			}
		}
		return permissions
	}
	for _, x := range s.security {
		for _, e := range x.e.all("permission") {
			kind := s.r.required(e, "type")
			for _, role := range s.holders[x][kind] {
				switch lacks := func(y *rule) bool { return !s.holds(y, kind, role) }; {
				case granted[kind] == 0:
				case !slices.Contains(governing[kind], x):
					s.r.note(Unneeded, e, "it had no effect, because this match did not govern the broker's management")
				case kind == "manage" && s.checksOperations:
					s.r.note(Changed, e, "under management-message-rbac, only view and edit become permissions")
				case slices.ContainsFunc(governing[kind], lacks):
					s.r.note(Changed, e, "the role %q had it for only some operations, so it does not get it", role)
				default:
					all.permissions[role] |= granted[kind]
					all.from = cmp.Or(all.from, x.e)
				}
			}
		}
	}
	return all
}

// operationRules returns the rules that govern the name of some management operation, such as mops.broker.purge.
func (s *securitySettings) operationRules() (rules []*rule) {
	prefix := s.names.operationPrefix
	patterns := []string{prefix + "*.*.#"}
	for _, x := range s.security {
		if x.pattern != "" && pattern.Overlaps(x.pattern, patterns[0]) {
			patterns = append(patterns, x.pattern)
		}
	}
	all, err := witnesses(patterns)
	if err != nil || s.names.syntax.delimiter != "." {
		return append(s.governing(strings.TrimSuffix(prefix, ".")+s.names.syntax.delimiter+anyWord), nil)
	}
	for _, w := range all {
		if pattern.Match(patterns[0], w.name) {
			rules = append(rules, s.governing(w.name)...)
		}
	}
	return rules
}
