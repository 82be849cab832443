package migrate

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/definitions"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// tags takes pairs of an element's name and its text.
func tags(pairs ...string) (text string) {
	for i := 0; i < len(pairs); i += 2 {
		text += fmt.Sprintf("<%s>%s</%[1]s>", pairs[i], pairs[i+1])
	}
	return text
}

// secured takes a match, and then pairs of a permission type and its roles.
func secured(match string, pairs ...string) string {
	text := `<security-settings><security-setting match="` + match + `">`
	for i := 0; i < len(pairs); i += 2 {
		text += fmt.Sprintf(`<permission type=%q roles=%q/>`, pairs[i], pairs[i+1])
	}
	return text + "</security-setting></security-settings>"
}

func queueWith(name, attributes string) string {
	return fmt.Sprintf(`<addresses><address name=%q><anycast><queue name=%[1]q %s/></anycast></address></addresses>`,
		name, attributes)
}

// example is a configuration, its definitions as JSON with single quotes, and a part of its notes.
type example struct{ xml, want, note string }

func (c example) check(t *testing.T, name string, r *Result, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %v", name, err)
	} else if got := valid(t, r); got != c.want || !strings.Contains(notesOf(r), c.note) {
		t.Errorf("%s:\n got %s\nwant %s\nand %q in\n%s", name, got, c.want, c.note, notesOf(r))
	}
}

func checkExamples(t *testing.T, examples map[string]example) {
	t.Helper()
	for name, c := range examples {
		r, err := translate(core(c.xml))
		c.check(t, name, r, err)
	}
}

func TestInheritedSettingsDropNoMessageThatArtemisKept(t *testing.T) {
	t.Parallel()
	ring, ttl := tags("default-ring-size", "9"), func(ms string) string { return tags("expiry-delay", ms) }
	const rings = `'max-messages':9,'when-full':'ring'`
	checkExamples(t, map[string]example{
		"a ring is switched off": {
			settings("a.#", ring, "a.b", tags("default-ring-size", "-1")),
			`{'policies':{'a.#':{` + rings + `},'a.b':{'max-messages':0}}}`, "",
		},
		"a declared queue inherits no ring": {
			settings("a", ring) + queueWith("a", ""), `{'queues':['a']}`, "",
		},
		"a ring does not drop messages for a size": {
			settings("a", ring+tags("max-size-bytes", "1K", "address-full-policy", "BLOCK")),
			`{'policies':{'a':{` + rings + `}}}`, "no other limits",
		},
		"a delay overrides the maximum": {
			settings("#", tags("max-expiry-delay", "5"), "a", ttl("70")),
			`{'policies':{'#':{'max-ttl':5},'a':{'default-ttl':70,'max-ttl':0}}}`, "",
		},
		"no-expiry overrides a message's TTL": {
			settings("#", ttl("5"), "a", tags("no-expiry", "true")),
			`{'policies':{'#':{'default-ttl':5},'a':{'default-ttl':0,'expiry-address':'DLQ.expired'}}}`, "its own TTL",
		},
		"a TTL out of range inherits none": {
			settings("#", ttl("5"), "a", ttl("99999999999999")),
			`{'policies':{'#':{'default-ttl':5},'a':{'default-ttl':0}}}`, "at most",
		},
		"a topic took expired messages": {
			`<topic name="t"/>` + settings("a", tags("expiry-address", "t")),
			`{'topics':['t'],'policies':{'a':{'expiry-address':'DLQ.expired'}}}`, "is a topic",
		},
		"each delay has its own cap": {
			settings("#", tags("redelivery-delay", "2"), "a", tags("redelivery-delay", "500")),
			`{'policies':{'#':{'max-redelivery-delay':20,'redelivery-delay':2},` +
				`'a':{'max-redelivery-delay':5000,'redelivery-delay':500}}}`, "",
		},
		"many attempts stay without a pause": {
			settings("a", tags("max-delivery-attempts", "11"), "b", tags("max-delivery-attempts", "-1")),
			`{'policies':{'a':{'max-failures':11,'redelivery-delay':0},'b':{'max-failures':0,'redelivery-delay':0}}}`, "",
		},
		"an inherited key wins over the flag": {
			settings("#", tags("default-last-value-key", "k")) + queueWith("a", `last-value="true"`),
			`{'queues':['a'],'policies':{'#':{'last-value-key':'k'}}}`, "",
		},
		"a declared dead-letter queue follows #": {
			settings("#", tags("max-delivery-attempts", "3")) + queues("DLQ.a"),
			`{'queues':['DLQ.a'],'policies':{'#':{'max-failures':3},'DLQ':{'max-failures':3},'DLQ.a':{'max-failures':3}}}`, "",
		},
		"a page limit needs its policy": {settings("a", tags("page-limit-messages", "5")), `{}`, "does not page"},
		"a tie gets the longer TTL": {
			settings("a.*.#", ttl("5"), "*.b.#", ttl("6")) + queues("a.b"),
			`{'queues':['a.b'],'policies':{'*.b.#':{'default-ttl':6},'a':{'default-ttl':0},'a.#':{'default-ttl':5},` +
				`'a.b.#':{'default-ttl':6}}}`, "safer",
		},
	})
}

func TestGrantsGiveNothingThatArtemisWithheld(t *testing.T) {
	t.Parallel()
	checkExamples(t, map[string]example{
		"a prefix is not everything": {
			queues("a", "jms.queue.b") + senders("jms.queue.#", "r"),
			`{'queues':['a','b'],'roles':{'r':{'grants':{'b':['send']}}}}`, `gets no grant on "#"`,
		},
		"two addresses get one name": {
			queues("a", "jms.queue.a") + senders("a", "r,s", "jms.queue.a", "s"),
			`{'queues':['a'],'roles':{'s':{'grants':{'a':['send']}}}}`, `unsupported address "jms.queue.a": it and "a"`,
		},
		"consume is not browse": {secured("a", "consume", "r"), `{'roles':{'r':{'grants':{'a':['consume']}}}}`, ""},
		"create needs both": {
			secured("a", "createDurableQueue", "r,s", "createAddress", "s"),
			`{'roles':{'s':{'grants':{'a':['create']}}}}`, `"r" does not get create`,
		},
		"the last of two settings counts": {
			senders("a", "r", "a", "s"), `{'roles':{'s':{'grants':{'a':['send']}}}}`, "same match",
		},
		"a queue has a setting of its own": {
			secured("a", "consume", "r,s") + secured("a::a", "consume", "s"),
			`{'roles':{'s':{'grants':{'a':['consume']}}}}`, "not their queues",
		},
		"edit counts only for operations": {
			secured("#", "edit", "r") + secured("mops.#", "edit", "s"),
			`{'roles':{'s':{'grants':{'#':['manage']}}}}`, "no effect",
		},
		"edit on some operations": {
			secured("#", "edit", "r") + secured("mops.queue.a.purge", "edit", "s"), `{}`, "only some operations",
		},
		"a renamed management address": {
			tags("management-address", "m") + secured("#", "manage", "r") + secured("m", "send", "r"), `{}`, "no effect",
		},
		"a renamed notification address": {
			tags("management-notification-address", "news") + queues("news"), `{}`,
			"unsupported management-notification-address: OncemQ is managed",
		},
		"a wildcard does not open dead letters": {
			senders("*.a", "r"), `{'roles':{'r':{'grants':{'*.a':['send']}}}}`, "",
		},
	})
}

func topicWith(name, queues string) string {
	return fmt.Sprintf(`<addresses><address name=%q><multicast>%s</multicast></address></addresses>`, name, queues)
}

func TestConsumeOnATopicShowsNoMessageThatARoleCouldNotRead(t *testing.T) {
	t.Parallel()
	const (
		filtered, open = `<queue name="some"><filter string="x=1"/></queue>`, `<queue name="all"/>`
		bound          = `'some':{'queue-of':'t'}},`
		someRoute      = `'some':{'from':'t','to':'some','copy':true,'selector':'x=1'}}}`
		one            = `{'queues':['some'],'topics':['t'],'policies':{` + bound +
			`'roles':{'r':{'grants':{%s}}},'routes':{` + someRoute
		both = `{'queues':['all','some'],'topics':['t'],'policies':{'all':{'queue-of':'t'},` + bound +
			`'roles':{'r':{'grants':{%s}}},` +
			`'routes':{'all':{'from':'t','to':'all','copy':true},` + someRoute
		onQueue, onTopic = `'some':['consume']`, `'some':['consume'],'t':['consume']`
		advice           = "oncemq grant set USER 't=consume'"
	)
	withheld, granted := fmt.Sprintf(one, onQueue), fmt.Sprintf(one, onTopic)
	consume := secured("t", "consume", "r")
	creating := func(kind string) string { return topicWith("t", filtered) + secured("t", "consume", "r", kind, "r") }
	checkExamples(t, map[string]example{
		"only a filtered queue": {topicWith("t", filtered) + consume, withheld, advice},
		"no queue":              {topicWith("t", "") + consume, `{'topics':['t']}`, advice},
		"an unfiltered queue": {
			topicWith("t", filtered+open) + consume, fmt.Sprintf(both, `'all':['consume'],`+onTopic),
			"can now create subscriptions",
		},
		"an unfiltered queue of others": {
			topicWith("t", filtered+open) + consume + secured("t::all", "send", "s"), fmt.Sprintf(both, onQueue), advice,
		},
		"durable queues":     {creating("createDurableQueue"), granted, `it lacked createNonDurableQueue on "t"`},
		"non-durable queues": {creating("createNonDurableQueue"), granted, `it lacked createDurableQueue on "t"`},
		"their older name":   {creating("createTempQueue"), granted, `it lacked createDurableQueue on "t"`},
		"a wildcard over the topic": {
			topicWith("t", filtered) + queues("q") + secured("#", "consume", "r"),
			`{'queues':['q','some'],'topics':['t'],'policies':{` + bound +
				`'roles':{'r':{'grants':{'q':['consume'],'some':['consume']}}},` +
				`'routes':{` + someRoute,
			`not on all messages of "t", so it gets no grant on "#"`,
		},
	})
}

func TestARoleThatCanNowCreateQueuesIsReportedOnce(t *testing.T) {
	t.Parallel()
	r, err := translate(core(queues("q") + secured("q", "consume", "worker") + secured("a.#", "consume", "reader") +
		secured("b.#", "consume", "reader", "browse", "viewer") + secured("#", "send", "full", "consume", "full",
		"createAddress", "full", "createDurableQueue", "full", "createNonDurableQueue", "full")))
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{
		"can now create": 2, `"worker" can now create temporary queues`: 1,
		`"reader" can now create subscriptions`: 1, ", and temporary queues": 1,
	} {
		if got := strings.Count(notesOf(r), text); got != want {
			t.Errorf("%q %d times, want %d, in\n%s", text, got, want, notesOf(r))
		}
	}
}

func TestHornetQIsReadByItsOwnRules(t *testing.T) {
	t.Parallel()
	listener := func(class, key, value string) string {
		return `<acceptors><acceptor name="a">` + tags("factory-class", class) +
			fmt.Sprintf(`<param key=%q value=%q/></acceptor></acceptors>`, key, value)
	}
	for name, c := range map[string]example{
		"# is at least one word": {
			`<queue name="a"/><queue name="a.b"/>` + secured("jms.queue.a.#", "consume", "r"),
			`{'queues':['a','a.b'],'roles':{'r':{'grants':{'a.b':['consume','browse']}}}}`, "not declared",
		},
		"TLS":    {listener("Netty", "ssl-enabled", "true"), `{}`, `"tls-cert"`},
		"MQTT":   {listener("Netty", "protocol", "mqtt"), `{}`, "does not speak MQTT"},
		"in-VM":  {listener("InVMAcceptorFactory", "server-id", "0"), `{}`, "inside a JVM"},
		"a ping": {tags("connection-ttl-override", "5"), `{}`, `"idle-timeout"`},
	} {
		r, err := translate(`<configuration xmlns="urn:hornetq">` + c.xml + "</configuration>")
		c.check(t, name, r, err)
	}
}

// contents serves pairs of a file's name and its content, and returns the names.
func contents(pairs ...string) (source Source, names []string) {
	files := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		files[pairs[i]], names = pairs[i+1], append(names, pairs[i])
	}
	return Source{
		Read:     func(_ context.Context, name string) ([]byte, error) { return []byte(files[name]), nil },
		Property: func(string) (string, bool) { return "", false },
	}, names
}

func TestAUserGetsOnlyTheRolesThatJavaReads(t *testing.T) {
	t.Parallel()
	source, names := contents("a.xml", core(senders("a", "r")),
		"roles.properties", "r=replaced\nr=zo\xeb, zoe\\u0308\n")
	r, err := Artemis(t.Context(), source, names)
	example{
		want: `{'roles':{'r':{'grants':{'a':['send']}}},'users':{'zoë':{'roles':['r']}}}`, note: "for the same name",
	}.check(t, "roles", r, err)
}

func TestSettingsThatNoPolicyCanHoldAreRefused(t *testing.T) {
	t.Parallel()
	var many []string
	for i := range maxPolicies + 1 {
		many = append(many, fmt.Sprint("q", i), tags("expiry-delay", "5"))
	}
	for text, want := range map[string]string{
		settings("#", tags("default-ring-size", "3")) + queueWith("a*b", ""): `"a*b" would keep fewer messages`,
		settings(many...): "more than 1000 policies",
	} {
		if _, err := translate(core(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestTheFinalCheckRefusesAWiderGrant(t *testing.T) {
	t.Parallel()
	file := &definitions.File{Roles: map[string]adminapi.Access{"r": {Grants: map[string][]string{"#": {"send"}}}}}
	p := &probe{
		witness: witness{name: "a"},
		rulings: []ruling{{permissions: map[string]command.Permission{"r": command.PermView}}},
	}
	err := verify(file, roles{names: map[string][]string{"r": {"r"}}}, []*probe{p}, ruling{})
	if err == nil || err.Error() != `the role "r" would gain send on "a"` {
		t.Error(err)
	}
}

func TestOnlySettingsThatDeleteMessagesBecomeSubscriptionExpiry(t *testing.T) {
	t.Parallel()
	created := tags("auto-delete-created-queues", "true")
	anyCount := tags("auto-delete-queues-message-count", "-1")
	delay := tags("auto-delete-queues-delay", "60000")
	const kept = "a queue keeps its messages; auto-delete removes only"
	checkExamples(t, map[string]example{
		"all three": {
			settings("a", created+anyCount+delay), `{'policies':{'a':{'subscription-expiry':60000}}}`, "only durable",
		},
		"only empty ones":        {settings("a", created+delay), `{}`, kept},
		"only auto-created ones": {settings("a", anyCount+delay), `{}`, kept},
		"no delay":               {settings("a", created+anyCount), `{}`, kept},
		"an exception": {
			settings("a.#", created+anyCount+delay, "a.b", tags("auto-delete-queues-message-count", "0")),
			`{'policies':{'a.#':{'subscription-expiry':60000},'a.b':{'subscription-expiry':0}}}`, "",
		},
	})
}
