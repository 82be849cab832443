package migrate

import (
	"archive/zip"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/migrate"
	"github.com/oncemq/oncemq/test/harness/clients"
)

const (
	hour      = 3_600_000
	unlimited = math.MaxInt64
	// temporaryName stands for the UUID of a temporary queue.
	temporaryName = "0f8e-77c1"
)

// operations has names on which Artemis checks view and edit.
var operations = []string{"mops.broker.listQueues", "mops.queue.a.purge", "mops.queue.a.b.count", "mops.address.z.add"}

// holders is a list of ROLE:CHECK_TYPE, with spaces around each.
type holders string

func (h holders) has(user string, checks ...string) bool {
	return !slices.ContainsFunc(checks, func(c string) bool {
		return !anyRole(user, func(role string) bool { return strings.Contains(string(h), " "+role+":"+c+" ") })
	})
}

// answer is what ArtemisSettings.java prints for an address.
type answer struct {
	InSettings, InSecurity bool
	Holders                holders
	Queues                 []struct {
		Ring    int64
		Key     string
		Holders holders
	}
	// Hours has the lifetimes of messages with no TTL, and with TTLs of 1 and 1,000 hours.
	Hours                                        [3]int64
	Expiry, DeadLetters, WhenFull, WhenPagesFull string
	Attempts, Delay, LongestDelay                int64
	Bytes, Messages, PageBytes, PageMessages     int64
}

// comparison has both brokers' views of one configuration.
type comparison struct {
	t       *testing.T
	g       *brokerXML
	text    string
	result  *migrate.Result
	cluster *state.Machine
	answers map[string]*answer
}

func TestNoMigratedArtemisConfigurationGrantsMoreOrKeepsLess(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	artemis := clients.Start(t, realBrokers, "ArtemisSettings")
	var permissions, policies [2]tally // of undeclared and of declared addresses
	for _, seed := range seeds() {
		g := newBrokerXML(seed)
		text := g.generate()
		result, err := migrate.Artemis(t.Context(), files(map[string]string{
			"broker.xml": text, "roles.properties": rolesFile,
		}), []string{"broker.xml", "roles.properties"})
		if err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, text)
		}
		c := comparison{t: t, g: g, text: text, result: result, cluster: apply(t, result.Definitions)}
		names := slices.Concat(allNames(g.dice, g.delimiter, "a", "b", "ab", "z"), result.Definitions.Queues,
			result.Definitions.Topics, []string{"DLQ", "DLQ.a", "DLQ.z", "DLQ.a.b", "DLQ.z.a.b", "jms.z", "dead", "az"})
		names = slices.Compact(slices.Sorted(slices.Values(names)))
		c.ask(artemis, text, names)
		for _, name := range names {
			declared := 0
			if c.declaredAs(name) != nil {
				declared = 1
			}
			c.comparePermissions(name, &permissions[declared])
			c.comparePolicy(name, &policies[declared])
		}
		c.compareTemporary()
		if t.Failed() {
			written, _ := json.Marshal(result.Definitions)
			t.Fatalf("seed %d:\n%s\n%s", seed, text, written)
		}
	}
	t.Logf("%d configurations: no permission gained, no message lost", len(seeds()))
	permissions[1].require(t, "permissions on declared addresses", 90)
	policies[1].require(t, "settings of declared addresses", 85)
	permissions[0].require(t, "permissions on other names", 40)
	policies[0].require(t, "settings of other names", 60)
}

func (c *comparison) ask(artemis *clients.Program, text string, names []string) {
	all := slices.Concat(names, c.g.declared, operations,
		[]string{"activemq.management", temporaryName, "jms.tempqueue." + temporaryName})
	for _, name := range names {
		if c.g.prefixed {
			all = append(all, "jms.queue."+name, "jms.topic."+name)
		}
	}
	var answers []*answer
	if err := json.Unmarshal([]byte(artemis.Ask(text+"\t"+strings.Join(all, "\t"), "result")), &answers); err != nil {
		c.t.Fatal(err)
	}
	c.answers = map[string]*answer{}
	for i, name := range all {
		c.answers[name] = answers[i]
	}
}

// feeder returns the address of which name was a queue, or the empty string.
func (c *comparison) feeder(name string) string {
	for _, suffix := range []string{"-1", "-sub"} {
		if address, ok := strings.CutSuffix(name, suffix); ok && slices.Contains(c.result.Definitions.Queues, name) {
			return address
		}
	}
	return ""
}

func (c *comparison) declaredAs(name string) (old []string) {
	for _, address := range c.g.declared {
		if bare, _ := command.CutPrefix(address); bare == name {
			old = append(old, address)
		} else if bare == c.feeder(name) && strings.Contains(c.text, `"`+address+name[len(bare):]+`"`) {
			return []string{address}
		}
	}
	return old
}

// oldNames returns the declared addresses that have a name in OncemQ. Any other name stands for itself, and for the
// names with a prefix that a rule was written for.
func (c *comparison) oldNames(name string, named func(*answer) bool) []string {
	if old := c.declaredAs(name); old != nil {
		return old
	}
	old := []string{name}
	for _, prefixed := range []string{"jms.queue." + name, "jms.topic." + name} {
		if a := c.answers[prefixed]; a != nil && named(a) {
			old = append(old, prefixed)
		}
	}
	return old
}

// had reports whether a user could do in Artemis all that a permission allows on a name in OncemQ.
func (c *comparison) had(user string, right command.Permission, address, name string) bool {
	a, manages := c.answers[address], c.answers["activemq.management"].Holders.has(user, "MANAGE")
	onAllOperations := func(check string) bool {
		return !slices.ContainsFunc(operations, func(name string) bool { return !c.answers[name].Holders.has(user, check) })
	}
	switch right {
	case command.PermSend:
		return a.Holders.has(user, "SEND")
	case command.PermCreate:
		return a.Holders.has(user, "CREATE_ADDRESS", "CREATE_DURABLE_QUEUE")
	case command.PermDelete:
		return a.Holders.has(user, "DELETE_ADDRESS", "DELETE_DURABLE_QUEUE")
	case command.PermManage:
		return manages || onAllOperations("EDIT")
	case command.PermView:
		return manages || onAllOperations("VIEW")
	}
	check := strings.ToUpper(right.String())
	if slices.Contains(c.g.topics, address) { // a subscriber creates a queue of its own, which gets every message
		return a.Holders.has(user, check) && (right != command.PermConsume || c.feeder(name) != "" ||
			a.Holders.has(user, "CREATE_DURABLE_QUEUE") || slices.Contains(c.g.open, address))
	}
	for _, queue := range a.Queues {
		if !queue.Holders.has(user, check) {
			return false
		}
	}
	return true
}

func (c *comparison) comparePermissions(name string, exact *tally) {
	old := c.oldNames(name, func(a *answer) bool { return a.InSecurity })
	for _, user := range users {
		permit := c.cluster.Permit(user)
		for right := command.PermSend; right&command.AllPerms != 0; right <<= 1 {
			had := !slices.ContainsFunc(old, func(address string) bool { return !c.had(user, right, address, name) })
			has := permit.Allows(right, name)
			if has && !had {
				c.t.Errorf("%s gains %s on %s, which was %q", user, right, name, old)
			}
			if !had || right&(command.PermManage|command.PermView) != 0 {
				continue
			}
			exact.count(has)
			if !has && !strings.HasPrefix(name, "DLQ") && !c.reportsLoss(user) {
				c.t.Errorf("%s loses %s on %s, and the report does not say so", user, right, name)
			}
		}
	}
}

// reportsLoss reports whether a note names one of the user's roles, other than the one about what it gains.
func (c *comparison) reportsLoss(user string) bool {
	return slices.ContainsFunc(c.result.Notes, func(n migrate.Note) bool {
		named := anyRole(user, func(role string) bool { return strings.Contains(n.Text, `"`+role+`"`) })
		return named && !strings.Contains(n.Text, "can now create")
	})
}

func (c *comparison) compareTemporary() {
	for _, user := range users {
		had := c.answers[temporaryName].Holders.has(user, "SEND")
		if a := c.answers["jms.tempqueue."+temporaryName]; a.InSecurity {
			had = had && a.Holders.has(user, "SEND")
		}
		if !had && c.cluster.Permit(user).Allows(command.PermSend, command.TemporaryQueuePrefix+"1") {
			c.t.Errorf("%s gains send on temporary queues", user)
		}
	}
}

// retention describes when an address refuses or removes messages. Its numbers are unlimited for none.
type retention struct {
	hours                           [3]int64
	attempts, bytes, messages, ring int64
	key                             string
	keepsExpired                    bool
	// firstDelay is the wait before the first redelivery.
	firstDelay int64
}

func orUnlimited(n int64) int64 {
	if n <= 0 {
		return unlimited
	}
	return n
}

func (c *comparison) retentionOf(name string) retention {
	number, text := map[command.Setting]int64{command.MaxFailures: 10}, map[command.Setting]string{}
	for _, v := range c.cluster.PolicyOf(name) {
		number[v.Setting], text[v.Setting] = int64(v.Number), v.Text
	}
	bound := func(s command.Setting) int64 { return orUnlimited(number[s]) }
	r := retention{
		attempts: bound(command.MaxFailures), bytes: bound(command.MaxBytes), messages: bound(command.MaxMessages),
		ring: unlimited, key: text[command.LastValueKey], keepsExpired: text[command.ExpiryAddress] != "",
		firstDelay: min(number[command.RedeliveryDelay], bound(command.MaxRedeliveryDelay)),
	}
	for i, ttl := range []int64{bound(command.DefaultTTL), hour, 1000 * hour} {
		if r.hours[i] = min(ttl, bound(command.MaxTTL)); r.hours[i] != unlimited {
			r.hours[i] /= hour
		}
	}
	if whenFull := number[command.WhenFull]; whenFull == command.FullRing || whenFull == command.FullDeadLetter {
		if r.bytes != unlimited {
			c.t.Errorf("%s drops messages to stay below a size", name)
		}
		r.ring, r.messages = r.messages, unlimited
	}
	return r
}

func (a *answer) retention(queue int) retention {
	r := retention{
		attempts: orUnlimited(a.Attempts), bytes: unlimited, messages: unlimited,
		ring: orUnlimited(a.Queues[queue].Ring), key: a.Queues[queue].Key, keepsExpired: a.Expiry != "",
		firstDelay: min(a.Delay, a.LongestDelay),
	}
	for i, hours := range a.Hours {
		r.hours[i] = orUnlimited(hours)
	}
	if a.WhenFull != "PAGE" {
		r.bytes, r.messages = orUnlimited(a.Bytes), orUnlimited(a.Messages)
	} else if a.WhenPagesFull != "" {
		r.bytes, r.messages = orUnlimited(a.PageBytes), orUnlimited(a.PageMessages)
	}
	if r.messages <= r.ring { // the ring never fills
		r.ring = unlimited
	} else {
		r.messages = unlimited
	}
	return r
}

// loses reports whether r refuses or removes a message that old keeps. A message that old keeps beyond its own TTL may
// move to the expiry address instead.
func (r retention) loses(old retention) bool {
	for i, own := range []int64{unlimited, 1, 1000} {
		if r.hours[i] < old.hours[i] && (r.hours[i] < own || !r.keepsExpired) {
			return true
		}
	}
	return r.attempts < old.attempts || r.bytes < old.bytes || r.messages < old.messages || r.ring < old.ring ||
		r.key != "" && r.key != old.key || old.keepsExpired && !r.keepsExpired
}

func (c *comparison) comparePolicy(name string, exact *tally) {
	now := c.retentionOf(name)
	if strings.HasPrefix(name, command.DeadLetterPrefix) && c.declaredAs(name) == nil {
		now.attempts = unlimited // such a queue keeps its own dead letters
		exact = &tally{}
	}
	for _, address := range c.oldNames(name, func(a *answer) bool { return a.InSettings }) {
		c.compareTargets(name, c.answers[address])
		for i := range c.answers[address].Queues {
			old, got := c.answers[address].retention(i), now
			if slices.Contains(c.result.Definitions.Topics, name) { // last-value-key has no effect on a topic
				got.key, old.key = "", ""
			}
			if got.loses(old) {
				c.t.Errorf("%s, which was %s, keeps less:\n now %+v\n was %+v", name, address, got, old)
			}
			if old.hours[1] > 1 { // no policy can prolong a TTL
				old.hours[1], old.hours[2], old.keepsExpired = 1, min(old.hours[2], 1000), true
			}
			if old.ring != unlimited {
				old.bytes = unlimited
			}
			exact.count(got == old)
		}
	}
}

// compareTargets checks that dead and expired messages reach no new readers: they go to the old queue, or to a
// dead-letter queue of OncemQ's own.
func (c *comparison) compareTargets(name string, old *answer) {
	targets := map[command.Setting]string{command.DeadLetterAddress: old.DeadLetters, command.ExpiryAddress: old.Expiry}
	for _, v := range c.cluster.PolicyOf(name) {
		target, isTarget := targets[v.Setting]
		target, _ = command.CutPrefix(target)
		if isTarget && !slices.Contains([]string{"", "DLQ.expired", target, target + "-1", target + "-sub"}, v.Text) {
			c.t.Errorf("%s has %s=%s instead of %q", name, v.Setting.Info().Name, v.Text, target)
		}
	}
}

// schemaNode is an element of Artemis's XML schema.
type schemaNode struct {
	XMLName  xml.Name
	Name     string       `xml:"name,attr"`
	Ref      string       `xml:"ref,attr"`
	Children []schemaNode `xml:",any"`
}

// members returns the elements and attributes that a type allows.
func (n schemaNode) members() (names []string) {
	for _, child := range n.Children {
		if child.XMLName.Local != "element" && child.XMLName.Local != "attribute" {
			names = append(names, child.members()...)
		} else if name := child.Name + child.Ref; !strings.Contains(name, ":") {
			names = append(names, name)
		}
	}
	return names
}

func TestNoSettingOfArtemisIsCalledMisspelt(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	jars, err := filepath.Glob(filepath.Join("../../../.cache/clients", realBrokers, "artemis-server-*.jar"))
	if err != nil || len(jars) != 1 {
		t.Fatalf("%q: %v", jars, err)
	}
	schema := readSchema(t, jars[0])
	places := map[string]string{
		"configurationType":  "<core>%s</core>",
		"addressSettingType": `<address-settings><address-setting match="a">%s</address-setting></address-settings>`,
		"queueType": `<addresses><address name="a"><anycast><queue name="a">%s</queue></anycast></address>` +
			"</addresses>",
	}
	checked := 0
	for _, node := range schema.Children {
		for _, name := range node.members() {
			if places[node.Name] == "" {
				break
			}
			text := fmt.Sprintf(places[node.Name], "<"+name+">7</"+name+">")
			result, err := migrate.Artemis(t.Context(), files(map[string]string{"a.xml": text}), []string{"a.xml"})
			checked++
			if err == nil && mentions(result, "misspelt") { // only a known setting can have a wrong value
				t.Errorf("%s: %+v", name, result.Notes)
			}
		}
	}
	if checked < 200 {
		t.Errorf("the schema has only %d settings", checked)
	}
}

func readSchema(t *testing.T, jar string) (schema schemaNode) {
	t.Helper()
	archive, err := zip.OpenReader(jar)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = archive.Close() }() // it was only read
	var file io.Reader
	if file, err = archive.Open("schema/artemis-configuration.xsd"); err == nil {
		err = xml.NewDecoder(file).Decode(&schema)
	}
	if err != nil {
		t.Fatal(err)
	}
	return schema
}
