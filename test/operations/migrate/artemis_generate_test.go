package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

var roles = []string{"r1", "r2", "r3"}

// users are named after their roles.
var users = []string{"r1", "r2", "r3", "r1+r2", "r1+r2+r3"}

const rolesFile = "r1=r1,r1+r2,r1+r2+r3\nr2=r2,r1+r2,r1+r2+r3\nr3=r3,r1+r2+r3\n"

// anyRole reports whether a test holds for one of a user's roles.
func anyRole(user string, test func(role string) bool) bool {
	return slices.ContainsFunc(strings.Split(user, "+"), test)
}

// isAmong reports whether a user has one of the roles.
func isAmong(roles []string, user string) bool {
	return anyRole(user, func(role string) bool { return slices.Contains(roles, role) })
}

// settingValues has the values of each address setting. Lifetimes are whole hours.
var settingValues = map[string][]string{
	"expiry-delay": {"-1", "7200000", "36000000"}, "min-expiry-delay": {"-1", "10800000"},
	"max-expiry-delay": {"-1", "14400000", "72000000"}, "no-expiry": {"true", "false"},
	"expiry-address": {"expired", "b", ""}, "dead-letter-address": {"dead", "jms.queue.dead", "a"},
	"auto-create-dead-letter-resources": {"false", "false", "true"}, "max-delivery-attempts": {"-1", "3", "20"},
	"redelivery-delay": {"0", "100", "60000"}, "redelivery-delay-multiplier": {"1", "2"},
	"max-redelivery-delay": {"500", "900000"},
	"address-full-policy":  {"PAGE", "BLOCK", "FAIL", "DROP"}, "max-size-bytes": {"-1", "1000", "2Mb"},
	"max-size-messages": {"-1", "5", "500"}, "page-full-policy": {"FAIL", "DROP"},
	"page-limit-bytes": {"-1", "1G"}, "page-limit-messages": {"-1", "7", "9000"},
	"default-ring-size": {"-1", "3", "50"}, "default-last-value-queue": {"true", "false"},
	"default-last-value-key": {"currency", "symbol"},
}

// brokerXML generates configurations in which few words make many rules overlap.
type brokerXML struct {
	dice
	delimiter, one, many string
	// prefixed lets names begin with jms.queue., and odd lets wildcards be parts of words.
	prefixed, odd bool
	// declared has the addresses, topics those that are multicast, and open the topics with an unfiltered queue.
	declared, topics, open []string
}

func newBrokerXML(seed uint64) *brokerXML {
	g := &brokerXML{dice: newDice(seed), delimiter: ".", one: "*", many: "#"}
	g.prefixed, g.odd = g.oneIn(4), g.oneIn(4)
	if g.oneIn(12) {
		g.one, g.many = "~", "@"
	} else if g.oneIn(12) {
		g.delimiter, g.prefixed = "/", false
	}
	return g
}

func (g *brokerXML) generate() string {
	addresses := g.addresses()
	return fmt.Sprintf(`<core xmlns="urn:activemq:core"><wildcard-addresses><delimiter>%s</delimiter>`+
		`<single-word>%s</single-word><any-words>%s</any-words></wildcard-addresses>`+
		`<literal-match-markers>()</literal-match-markers><addresses>%s</addresses>`+
		`<address-settings>%s</address-settings><security-settings>%s</security-settings></core>`,
		g.delimiter, g.one, g.many, addresses, g.addressSettings(), g.securitySettings())
}

func (g *brokerXML) prefix() string {
	switch {
	case g.prefixed && g.oneIn(2):
		return g.pick("jms.queue.", "jms.queue.", "jms.topic.")
	case g.oneIn(12):
		return "DLQ" + g.delimiter
	}
	return ""
}

func (g *brokerXML) match() string {
	switch name := g.name(g.delimiter, "a", "b", "ab", g.one); {
	case g.oneIn(4):
		return g.prefix() + g.many
	case g.prefixed && g.oneIn(8):
		return "jms." + g.pick(g.many, g.one+"."+name, "tempqueue."+g.many)
	case g.odd && g.oneIn(3):
		return g.prefix() + g.pick(name+g.many, "a"+g.one, g.one+"b", "b"+g.delimiter+"a"+g.one, "(a|ab)"+g.many)
	case g.oneIn(2):
		return g.prefix() + name + g.delimiter + g.many
	default:
		return g.prefix() + name
	}
}

func (g *brokerXML) addresses() (text string) {
	for range g.IntN(7) {
		name := g.prefix() + g.name(g.delimiter, "a", "b", "ab")
		if slices.Contains(g.declared, name) {
			continue
		}
		g.declared = append(g.declared, name)
		content := fmt.Sprintf(`<anycast><queue name="%s" %s %s %s/></anycast>`, g.pick(name, name, name, name+"-1"),
			g.pick("", "", `ring-size="-1"`, `ring-size="8"`), g.pick("", "", `last-value="true"`, `last-value="false"`),
			g.pick("", "", "", `last-value-key="own"`))
		if g.oneIn(4) {
			g.topics = append(g.topics, name)
			content = g.pick("<multicast/>", `<multicast><queue name="`+name+`-sub"/></multicast>`,
				`<multicast><queue name="`+name+`-sub"><filter string="x=1"/></queue></multicast>`)
			if strings.Contains(content, `-sub"/>`) {
				g.open = append(g.open, name)
			}
		} else if g.oneIn(6) {
			content = "<anycast/>"
		}
		text += `<address name="` + name + `">` + content + "</address>"
	}
	return text
}

func (g *brokerXML) addressSettings() (text string) {
	for range g.IntN(7) {
		match := g.match()
		if g.oneIn(15) {
			match = "(" + g.name(g.delimiter, "a", "b") + ")"
		}
		text += `<address-setting match="` + match + `">`
		for _, name := range slices.Sorted(maps.Keys(settingValues)) {
			if g.oneIn(4) {
				text += fmt.Sprintf("<%s>%s</%[1]s>", name, g.pick(settingValues[name]...))
			}
		}
		text += "</address-setting>"
	}
	return text
}

func (g *brokerXML) securitySettings() (text string) {
	for range g.IntN(7) {
		match := g.match()
		if g.oneIn(10) {
			match = g.pick("activemq.management", "activemq.#", "mops.#", "mops.broker.#", "mops.queue.*.purge")
			match = strings.NewReplacer("#", g.many, "*", g.one).Replace(match)
		} else if g.oneIn(12) {
			name := g.pick(append([]string{"a"}, g.declared...)...)
			match = name + "::" + g.pick(name, name+"-1")
		}
		text += `<security-setting match="` + match + `">`
		for _, kind := range strings.Fields("send consume browse createAddress createDurableQueue deleteAddress " +
			"deleteDurableQueue manage view edit") {
			if holders := g.some(roles...); holders != "" {
				text += `<permission type="` + kind + `" roles="` + holders + `"/>`
			}
		}
		text += "</security-setting>"
	}
	return text
}
