package migrate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/test/harness/clients"
)

func classicBroker(content string) string {
	return `<beans xmlns="http://www.springframework.org/schema/beans"><broker start="false" persistent="false" ` +
		`useJmx="false" advisorySupport="false" xmlns="http://activemq.apache.org/schema/core">` + content +
		`</broker></beans>`
}

// nest puts content into elements, the outermost first. It leaves out empty ones.
func nest(content string, names ...string) string {
	for _, name := range slices.Backward(names) {
		if content != "" {
			content = "<" + name + ">" + content + "</" + name + ">"
		}
	}
	return content
}

// several joins between least and most results of a generator.
func (d dice) several(least, most int, generate func() string) (text string) {
	for range least + d.IntN(most-least+1) {
		text += generate()
	}
	return text
}

func (d dice) classicTarget() string {
	one := func() string { return d.name(".", "a", "b", "*") + d.pick("", ".>") }
	text := d.pick(one(), one(), one(), ">")
	if d.oneIn(3) {
		text = d.pick("DLQ.>", "DLQ.a", "ActiveMQ.DLQ", "ActiveMQ.>", "dead.>", "a.>.b", "a.>.>", "a*", "a.#",
			one()+", "+one(), one()+",topic://"+one())
	}
	return fmt.Sprintf(`%s=%q`, d.pick("queue", "queue", "topic"), text)
}

func (d dice) classicGroups() string {
	list := func() string { return d.pick(d.some(roles...), d.some(roles...), d.some(roles...), "r1, r2", "*") }
	return fmt.Sprintf(` read=%q write=%q admin=%q/>`, list(), list(), list())
}

func (d dice) classicPolicy() string {
	expired := d.pick("", "", ` processExpired="false"`)
	strategy := d.pick("", "<discarding/>", "<sharedDeadLetterStrategy"+expired+"/>",
		fmt.Sprintf(`<sharedDeadLetterStrategy%s><deadLetterQueue><%s/></deadLetterQueue></sharedDeadLetterStrategy>`,
			expired, d.pick(`queue physicalName="dead"`, `queue physicalName="DLQ.a"`, `topic physicalName="dead.all"`)),
		"<individualDeadLetterStrategy"+expired+d.pick("", ` queuePrefix="DLQ."`, ` queuePrefix="" queueSuffix=".dead"`,
			` topicPrefix="dead." useQueueForQueueMessages="false"`)+"/>")
	return d.pick("", "", ` allConsumersExclusiveByDefault="true"`) + ">" + nest(strategy, "deadLetterStrategy") +
		"</policyEntry>"
}

func (d dice) classicXML() string {
	const temporary = "tempDestinationAuthorizationEntry"
	declared := `<queue physicalName="a.z"/><topic physicalName="b.z"/>` +
		d.several(0, 4, func() string { return `<queue physicalName="` + d.name(".", "a", "b") + `"/>` })
	policies := d.several(1, 6, func() string { return "<policyEntry " + d.classicTarget() + d.classicPolicy() })
	policies = nest(policies, "policyEntries") + nest(d.pick("", "<policyEntry"+d.classicPolicy()), "defaultEntry")
	access := d.several(1, 7, func() string { return "<authorizationEntry " + d.classicTarget() + d.classicGroups() })
	access = nest(access, "authorizationEntries") + nest(d.pick("", "<"+temporary+d.classicGroups()), temporary) +
		nest(d.pick("", "", "", "<authorizationEntry"+d.classicGroups()), "defaultEntry")
	logins := ""
	for _, user := range users {
		logins += fmt.Sprintf(`<authenticationUser username=%q password="p" groups=%q/>`, user,
			strings.ReplaceAll(user, "+", ","))
	}
	plugins := nest(access, "authorizationPlugin", "map", "authorizationMap") +
		nest(logins, "simpleAuthenticationPlugin", "users")
	return classicBroker(nest(declared, "destinations") + nest(policies, "destinationPolicy", "policyMap") +
		nest(plugins, "plugins"))
}

// classicAnswer is what ClassicSettings.java prints for a destination.
type classicAnswer struct {
	Read, Write, Admin []string
	// Dead is the qualified dead-letter destination. Without one, DeadReaders are the readers of the destination itself.
	Dead                    string
	DeadReaders             []string
	KeepsExpired, Exclusive bool
}

func (a classicAnswer) holders(permission command.Permission) []string {
	return map[command.Permission][]string{
		command.PermSend: a.Write, command.PermConsume: a.Read, command.PermBrowse: a.Read,
		command.PermCreate: a.Admin, command.PermDelete: a.Admin,
	}[permission]
}

func askClassic[T any](t *testing.T, java *clients.Program, verb, text string, names []string) (all map[string]T) {
	answer := java.Ask(verb+"\t"+text+"\t"+strings.Join(names, "\t"), "result")
	if err := json.Unmarshal([]byte(answer), &all); err != nil {
		t.Fatal(err)
	}
	return all
}

func migrateClassic(t *testing.T, text string, queues ...string) *migrate.Result {
	source := files(map[string]string{"activemq.xml": text})
	source.Queues = queues
	result, err := migrate.ActiveMQ(t.Context(), source, []string{"activemq.xml"})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return result
}

func TestNoMigratedActiveMQConfigurationGrantsMoreOrKeepsLess(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	java := clients.Start(t, clients.ClassicJars, "ClassicSettings")
	var permissions, policies [2]tally // of undeclared and of declared addresses
	// Grants have no exceptions, so one excepted name costs a role a whole wildcard. The shares that are required below
	// therefore vary too much among fewer than 100 configurations.
	all := append(seeds(), 249) // that one gives a name the dead-letter queue of a wider pattern
	for _, seed := range all {
		d := newDice(seed)
		text, hints := d.classicXML(), []string{"a.>"}[:d.IntN(2)]
		result := migrateClassic(t, text, hints...)
		c := comparison{t: t, result: result, cluster: apply(t, result.Definitions)}
		names := slices.Concat(allNames(d, ".", "a", "b", "z"), result.Definitions.Queues,
			[]string{"DLQ", "DLQ.a", "DLQ.z", "DLQ.a.b", "DLQ.expired", "ActiveMQ.z", "dead", "dead.a", "az", "a*"})
		var qualified []string
		for _, name := range names {
			qualified = append(qualified, "queue://"+name, "topic://"+name)
		}
		answers := askClassic[classicAnswer](t, java, "rules", text, qualified)
		for _, name := range names {
			old, declared := []classicAnswer{answers["queue://"+name], answers["topic://"+name]}, 0
			switch {
			case slices.Contains(result.Definitions.Queues, name):
				old, declared = old[:1], 1
			case slices.Contains(result.Definitions.Topics, name):
				old, declared = old[1:], 1
			case len(hints) > 0 && strings.HasPrefix(name+".", "a."):
				old = old[:1]
			default: // a destination that nobody could use did not exist
				old = slices.DeleteFunc(old, func(a classicAnswer) bool { return len(a.Read)+len(a.Write)+len(a.Admin) == 0 })
			}
			c.compareClassicPermissions(name, old, &permissions[declared])
			for _, a := range old {
				policies[declared].count(compareClassicPolicy(t, c.cluster, name, a))
			}
		}
		for _, user := range users {
			has := c.cluster.Permit(user).Allows(command.PermSend, command.TemporaryQueuePrefix+"1")
			if has != isAmong(answers["temporary"].Write, user) {
				t.Errorf("%s: send on temporary queues is now %v", user, has)
			}
		}
		if t.Failed() {
			written, _ := json.Marshal(result.Definitions)
			t.Fatalf("seed %d, queues %q:\n%s\n%s", seed, hints, text, written)
		}
	}
	t.Logf("%d configurations: no permission gained, no message lost", len(all))
	permissions[1].require(t, "permissions on declared addresses", 95)
	policies[1].require(t, "settings of declared addresses", 70)
	permissions[0].require(t, "permissions on other names", 70)
	policies[0].require(t, "settings of other names", 50)
}

func (c *comparison) compareClassicPermissions(name string, old []classicAnswer, exact *tally) {
	for _, user := range users {
		permit := c.cluster.Permit(user)
		for permission := command.PermSend; permission&command.AllPerms != 0; permission <<= 1 {
			lacked := func(a classicAnswer) bool { return !isAmong(a.holders(permission), user) }
			had, has := len(old) > 0 && !slices.ContainsFunc(old, lacked), permit.Allows(permission, name)
			if has && !had {
				c.t.Errorf("%s gains %s on %s", user, permission, name)
			}
			if had {
				exact.count(has)
			}
			if had && !has && !c.reportsLoss(user) && !mentions(c.result, "no pattern") {
				c.t.Errorf("%s loses %s on %s, and the report does not say so", user, permission, name)
			}
		}
	}
}

// compareClassicPolicy checks that a name keeps its messages, and that its dead and expired ones get no new readers. It
// reports whether they go where they went before.
func compareClassicPolicy(t *testing.T, cluster *state.Machine, name string, old classicAnswer) bool {
	const clientDeliveries = 7 // by default, ActiveMQ's client makes a dead letter after six redeliveries
	now := map[command.Setting]command.PolicyValue{command.MaxFailures: {Number: 10}}
	for _, v := range cluster.PolicyOf(name) {
		now[v.Setting] = v.PolicyValue
	}
	expiry, exclusive := now[command.ExpiryAddress].Text, now[command.Exclusive].Number != 0
	dead := cmp.Or(now[command.DeadLetterAddress].Text, command.DeadLetterPrefix+name)
	if strings.HasPrefix(name, command.DeadLetterPrefix) {
		dead = "" // such a queue keeps its own dead letters
	} else if now[command.MaxFailures].Number != clientDeliveries || old.Exclusive && !exclusive {
		t.Errorf("%s has %+v, and had %+v", name, now, old)
	}
	if old.KeepsExpired && expiry == "" {
		t.Errorf("%s drops expired messages", name)
	}
	for _, queue := range []string{dead, expiry} {
		for _, user := range users {
			if queue != "" && cluster.Permit(user).Allows(command.PermBrowse, queue) && !isAmong(old.DeadReaders, user) {
				t.Errorf("%s can read in %s what %s sent to %q", user, queue, name, old.Dead)
			}
		}
	}
	return (old.Dead == "" || dead == "" || old.Dead == "queue://"+dead) && old.KeepsExpired == (expiry != "") &&
		old.Exclusive == exclusive
}
