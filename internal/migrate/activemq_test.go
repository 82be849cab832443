package migrate

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
)

// translateClassic translates activemq.xml together with fixed properties files.
func translateClassic(text string, queues ...string) (*Result, error) {
	files := map[string]string{"activemq.xml": text, "groups.properties": "g=stale", "credentials.properties": "user=ann"}
	return ActiveMQ(context.Background(), Source{
		Read:     func(_ context.Context, name string) ([]byte, error) { return []byte(files[name]), nil },
		Property: func(string) (string, bool) { return "", false },
		Queues:   queues,
	}, []string{"groups.properties", "activemq.xml", "credentials.properties"})
}

func within(path, content string) string {
	for _, name := range slices.Backward(strings.Split(path, "/")) {
		content = "<" + name + ">" + content + "</" + name + ">"
	}
	return content
}

func authorized(entries string) string {
	return within("plugins/authorizationPlugin/map/authorizationMap/authorizationEntries", entries)
}

const (
	policyEntries = "destinationPolicy/policyMap/policyEntries"
	virtual       = "destinationInterceptors/virtualDestinationInterceptor/virtualDestinations"
	sendToA       = `<authorizationEntry queue="a.>" write="g"/>`
	simpleUser    = `<plugins><simpleAuthenticationPlugin><users>` +
		`<authenticationUser username="${user}" password="hush" groups="g"/></users></simpleAuthenticationPlugin></plugins>`
)

func TestClassicSettingsKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	bothKinds := authorized(sendToA + `<authorizationEntry topic=">" read="other"/>`)
	for name, c := range map[string]struct{ xml, queue, want, note string }{
		"the defaults": {
			want: `'#':{'dead-letter-address':'ActiveMQ.DLQ','expiry-address':'ActiveMQ.DLQ','max-failures':7}`,
		},
		"a name that only queues had":  {xml: authorized(sendToA), want: `'a.#':['send']`},
		"a name that a topic can have": {xml: bothKinds, want: `'g':{'grants':{'temp-queue'`, note: "say so with --queue"},
		"a name that no topic has":     {xml: bothKinds, queue: "a.>", want: `'a.#':['send']`},
		"a name that loses its prefix": {
			xml:  authorized(sendToA + `<authorizationEntry queue="jms.queue.a.b" write="other"/>`),
			want: `'g':{'grants':{'a':['send'],'temp-queue'`, note: `not on the queue "jms.queue.a.b"`,
		},
		"no authorization, and files that nothing reads": {
			xml: simpleUser, want: `'users':{'ann':{'roles':['all-users']}}`, note: "no JAAS plugin",
		},
		"a consumer queue": {
			queue: "Consumer.a.VirtualTopic.x", want: `'from':'VirtualTopic.x','to':'Consumer.a.VirtualTopic.x'`,
		},
		"subscriptions keep what consumer queues kept": {
			xml: within(policyEntries, `<policyEntry topic=">"><deadLetterStrategy><discarding/></deadLetterStrategy>`+
				`</policyEntry>`) + `<destinations><topic name="VirtualTopic.x"/></destinations>`,
			want: `'policies':{'#':{'expiry-address':'DLQ.expired','max-failures':7},'ActiveMQ.DLQ':` +
				`{'dead-letter-address':'ActiveMQ.DLQ','expiry-address':'ActiveMQ.DLQ'},'DLQ':{'max-failures':7},` +
				`'DLQ.#':{'expiry-address':'DLQ.expired'}}`,
		},
		"other consumer queues": {xml: within(virtual, `<virtualTopic prefix="For.*."/>`), note: "only through a route"},
		"a queue and a topic with one name": {
			xml:  within(virtual, `<compositeTopic name="a"><forwardTo><queue name="a"/></forwardTo></compositeTopic>`),
			note: "cannot be both",
		},
		"an XPath selector": {
			xml: within(virtual, `<compositeQueue name="a"><forwardTo><filteredDestination queue="b" `+
				`selector="XPATH '/a'"/></forwardTo></compositeQueue>`), note: "no route leads",
		},
		"a composite dead-letter queue": {
			xml: within(virtual, `<compositeQueue name="ActiveMQ.DLQ"><forwardTo><queue name="a"/></forwardTo>`+
				`</compositeQueue>`), note: "dead letters stay",
		},
		"two paths to one queue": {
			xml: within(virtual, `<compositeQueue name="a"><forwardTo><queue name="b"/><queue name="c"/></forwardTo>`+
				`</compositeQueue><compositeQueue name="b"><forwardTo><queue name="c"/></forwardTo></compositeQueue>`),
			note: `"c" gets a message of "a" once for each path`,
		},
		"a typo": {xml: within(policyEntries, `<policyEntry queue="a" useCahce="false"/>`), note: "misspelt"},
	} {
		r, err := translateClassic(within("broker", c.xml), strings.Fields(c.queue)...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := valid(t, r); !strings.Contains(got, c.want) || !strings.Contains(notesOf(r), c.note) {
			t.Errorf("%s:\n got %s\nwant %s\nand %q in\n%s", name, got, c.want, c.note, notesOf(r))
		}
	}
}

func TestChecksThatCannotBeReadGrantNothing(t *testing.T) {
	t.Parallel()
	for _, check := range []string{
		`<plugins><bean class="Guard"/></plugins>`,
		`<plugins><authorizationPlugin map="#map"/></plugins>`,
		within("plugins/authorizationPlugin/map", "<cachedLDAPAuthorizationMap/>"),
		authorized(sendToA) + "<plugins><destinationPathSeparatorPlugin/></plugins>",
		authorized(sendToA) + "<messageAuthorizationPolicy><bean/></messageAuthorizationPolicy>",
		authorized(sendToA) + authorized(sendToA),
		authorized(sendToA + `<ref bean="topics"/>`),
		authorized(`<authorizationEntry queue="a" write="g" groupClass="org.apache.activemq.jaas.UserPrincipal"/>`),
	} {
		r, err := translateClassic(within("broker", simpleUser+check))
		if err != nil {
			t.Errorf("%s: %v", check, err)
		} else if notes := notesOf(r); len(r.Definitions.Roles) > 0 || !strings.Contains(notes, "no permissions were") {
			t.Errorf("%s: %s\n%s", check, valid(t, r), notes)
		}
	}
}

func TestWrongClassicFilesAreRefusedWithTheCause(t *testing.T) {
	t.Parallel()
	entry := func(text string) string { return within("broker/"+policyEntries, text) }
	for text, want := range map[string]string{
		"queues: [a]":                               "it is not XML; give ActiveMQ",
		core(""):                                    "use oncemq migrate artemis",
		"<beans/>":                                  "has 0 <broker>",
		"<beans><broker/><broker/></beans>":         "has 2 <broker>",
		`<broker destinationPolicy="#map"/>`:        "references are not read",
		entry("<bean/>"):                            "references are not read",
		entry("<policyEntry/>"):                     "either a queue or a topic",
		entry(`<policyEntry queue="a" topic="a"/>`): "write an entry for each",
		entry(`<policyEntry queue="${shop}"/>`):     "add --property shop=VALUE",
		within("broker", simpleUser+simpleUser):     "an authentication plugin too",
	} {
		if _, err := translateClassic(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

// FuzzActiveMQ checks that whatever is translated can be applied, and that no grant fails the final check.
func FuzzActiveMQ(f *testing.F) {
	text, err := os.ReadFile("testdata/activemq/activemq.xml")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(text), "a.>")
	f.Add(within("broker", authorized(sendToA)), "DLQ.a")
	f.Fuzz(func(t *testing.T, text, queue string) {
		if r, err := translateClassic(text, queue); err == nil {
			valid(t, r)
		} else if strings.Contains(err.Error(), "would gain") {
			t.Error(err)
		}
	})
}

func TestOfflineTimeoutSparesTheConsumerQueuesOfVirtualTopics(t *testing.T) {
	t.Parallel()
	const timeout = `offlineDurableSubscriberTimeout="86400000"`
	for attributes, translated := range map[string]bool{
		timeout: true, `offlineDurableSubscriberTimeout="-1"`: false,
		timeout + ` offlineDurableSubscriberTaskSchedule="-1"`: false,
	} {
		r, err := translateClassic("<broker " + attributes + "/>")
		if err != nil {
			t.Fatal(err)
		}
		got := valid(t, r)
		for _, part := range []string{`'subscription-expiry':86400000`, `'VirtualTopic.#':{'subscription-expiry':0}`} {
			if strings.Contains(got, part) != translated {
				t.Errorf("%s, %s: got %s", attributes, part, got)
			}
		}
	}
}
