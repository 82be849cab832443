package migrate

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// Artemis translates the files of one broker: broker.xml with its users and roles in properties files, HornetQ's XML
// files, or WildFly's standalone.xml. An error has one fault on each line, with its file and line.
func Artemis(ctx context.Context, source Source, files []string) (*Result, error) {
	r := newReport(source.Property)
	users := newUsers(r, "")
	config := &element{}
	var directory *ldapLogin
	var properties []string
	for _, name := range files {
		var err error
		if strings.EqualFold(filepath.Ext(name), ".properties") {
			properties = append(properties, name)
		} else if strings.EqualFold(filepath.Ext(name), ".config") {
			directory, err = readLoginConfig(ctx, source, r, name, directory)
		} else {
			config.file = cmp.Or(config.file, name)
			err = loadConfiguration(ctx, source, r, config, name)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, name := range properties {
		if err := users.readProperties(ctx, source, name, config.name == appServer); err != nil {
			return nil, err
		}
	}
	config.file = cmp.Or(config.file, files[0])
	names := readNames(r, config)
	names.readGiven(r, source, config.file)
	settings := readAddressSettings(r, config, names)
	routes, err := readRoutes(r, config, settings, source.Subscriptions)
	if err != nil {
		return nil, err
	}
	old := artemis{names, settings, readSecurity(r, config, names, settings)}
	users.readXML(config)
	result, err := translateBroker(r, old, names.declared, users)
	directory.finish(result)
	if err == nil {
		result.Definitions.Routes = routes
		readBridges(r, config, names, result.Definitions)
	}
	old.reportUnusedSettings()
	old.reportDefaults(config.file)
	reportAcceptors(r, config)
	return r.finish(names, result, err)
}

// artemis is the oldBroker for Artemis and HornetQ.
type artemis struct {
	*artemisNames
	*addressSettings
	*securitySettings
}

func (a artemis) patterns() (patterns []string) {
	for _, x := range slices.Concat(a.settings, a.security) {
		if x.pattern == "" || a.isForManagement(x) {
			continue
		}
		patterns = append(patterns, withoutPrefixes(x.pattern)...)
		if _, routing := command.CutPrefix(x.pattern); routing == command.AnyRouting && !isTemporary(x.pattern) {
			patterns = append(patterns, x.pattern)
		}
	}
	for address := range a.perQueue {
		name, _ := command.CutPrefix(address)
		patterns = append(patterns, patternOf(strings.Split(name, ".")))
	}
	return slices.DeleteFunc(patterns, func(p string) bool { return p == "" })
}

// withoutPrefixes returns the patterns for the names that are left of those that p matches with a prefix.
func withoutPrefixes(p string) (patterns []string) {
	if rest, routing := command.CutPrefix(p); routing != command.AnyRouting {
		patterns = append(patterns, patternOf(strings.Split(rest, ".")))
	}
	if words := strings.SplitN(p, ".", 3); len(words) == 3 &&
		(pattern.Match(words[0]+"."+words[1], "jms.queue") || pattern.Match(words[0]+"."+words[1], "jms.topic")) {
		patterns = append(patterns, words[2])
	}
	return patterns
}

// prefixes has the prefixes that OncemQ removes from a name. Read only.
var prefixes = []string{"jms.queue.", "jms.topic.", "queue://", "topic://", "/queue/", "/topic/"}

// artemisNames knows which addresses of the old broker a name of OncemQ represents.
type artemisNames struct {
	syntax   syntax
	declared *addresses
	// unfiltered has the declared multicast queues that get every message, by the old name of their address.
	unfiltered map[string][]string
	// bound has the queues that are not named after their address, in the order of the files.
	bound []*boundQueue
	// onlyQueue has the queue that takes all messages of an address with another name, by that name.
	onlyQueue map[string]string
	// queueOf has the address whose consumers or durable subscriber read a queue, by the queue.
	queueOf map[string]string
	// sendOnly has the sources of diverts that had no queue.
	sendOnly map[string]bool
	// wildFly is set for the messaging subsystem of an application server.
	wildFly bool
	// prefixed is set for HornetQ, WildFly and Artemis 1, where every JMS destination has a prefix.
	prefixed bool
	// managementAddress takes the requests that manage the broker, and notificationAddress publishes its events.
	managementAddress, notificationAddress string
	// operationPrefix begins the names through which view and edit govern management operations.
	operationPrefix string
}

func readNames(r *report, config *element) *artemisNames {
	n := &artemisNames{syntax: readSyntax(r, config), declared: newAddresses(r), unfiltered: map[string][]string{}}
	usual := "activemq.management"
	if n.syntax.hornetQ {
		usual = "jms.queue.hornetq.management"
	}
	n.managementAddress = cmp.Or(r.text(config.peek("management-address")), usual)
	n.notificationAddress = r.text(config.peek("management-notification-address"))
	n.operationPrefix = cmp.Or(r.text(config.peek("management-rbac-prefix")), "mops") + "."
	hasJMS := config.peek("queue") != nil || config.peek("topic") != nil
	n.wildFly = slices.ContainsFunc(config.children, func(e *element) bool { return e.space == wildFlySpace })
	onlyJMS := hasJMS && config.peek("addresses") == nil
	settingsHavePrefix := func() bool {
		settings := slices.Concat(config.all(settingsPath...), config.all(securityPath...))
		return slices.ContainsFunc(settings, func(e *element) bool { return strings.HasPrefix(e.label(), "jms.") })
	}
	n.prefixed = n.syntax.hornetQ || n.wildFly || (onlyJMS && settingsHavePrefix())
	n.readAddresses(r, config)
	return n
}

func (n *artemisNames) owns(name string) bool {
	bare := strings.TrimPrefix(name, "jms.queue.")
	return n.isManagement(name) || strings.HasPrefix(bare, "activemq.") || strings.HasPrefix(bare, "hornetq.") ||
		isTemporary(name)
}

// isTemporary reports whether a name or match has the prefix of HornetQ's temporary destinations.
func isTemporary(name string) bool {
	return strings.HasPrefix(name, "jms.tempqueue.") || strings.HasPrefix(name, "jms.temptopic.")
}

// isManagement reports whether an address, or the start of a match, is one through which the old broker is managed.
func (n *artemisNames) isManagement(name string) bool {
	for _, product := range []string{"activemq.", "hornetq."} {
		if rest, ok := strings.CutPrefix(strings.TrimPrefix(name, "jms.queue."), product); ok &&
			(rest == "" || strings.HasPrefix(rest, "management") || strings.HasPrefix(rest, "notifications")) {
			return true
		}
	}
	configured := name != "" && (name == n.managementAddress || name == n.notificationAddress)
	return configured || strings.HasPrefix(name, "$") || strings.HasPrefix(name, n.operationPrefix)
}

// oldAddresses returns the addresses whose clients reach a name. An undeclared name represents itself, and also
// itself with a prefix if one of the rules was written for that. Where JMS destinations have a prefix, it is the
// other way round.
func (n *artemisNames) oldAddresses(name string, rules []*rule) (all []*oldAddress) {
	if declared := n.declared.byName[name]; declared != nil {
		return declared
	}
	named := func(old string, isFor func(x *rule) bool) bool {
		return slices.ContainsFunc(rules, func(x *rule) bool { return isFor(x) && x.test(old) != never })
	}
	hasPrefix := func(x *rule) bool { return strings.HasPrefix(x.text, "jms.") }
	if !n.prefixed || named(name, func(x *rule) bool { return x.pattern != pattern.Many && !hasPrefix(x) }) {
		all = append(all, &oldAddress{name: name, queues: []*element{nil}})
	}
	for _, prefix := range prefixes {
		isJMS := strings.HasPrefix(prefix, "jms.")
		usesPrefix := func(x *rule) bool { return (isJMS && hasPrefix(x)) || strings.HasPrefix(x.text, prefix) }
		if (isJMS && n.prefixed) || named(prefix+name, usesPrefix) {
			all = append(all, &oldAddress{name: prefix + name, queues: []*element{nil}})
		}
	}
	return all
}
