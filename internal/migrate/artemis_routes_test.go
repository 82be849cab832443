package migrate

import (
	"context"
	"strings"
	"testing"
)

func diverting(from, to, more string) string {
	return `<diverts><divert name="` + from + `"><address>` + from + `</address><forwarding-address>` + to +
		`</forwarding-address>` + more + `</divert></diverts>`
}

func TestRoutingIsTranslatedOrReported(t *testing.T) {
	t.Parallel()
	const job = `<addresses><address name="job"><anycast><queue name="jobs"/></anycast></address></addresses>`
	noQueue := queues("in", "b", "c") + settings("in", tags("auto-create-queues", "false"))
	const exclusive, fromJob = "<exclusive>true</exclusive>", `<filter string="_AMQ_ORIG_ADDRESS = 'job'"/>`
	for name, c := range map[string]struct{ xml, want, note string }{
		"consumers of the address": {core(job), `'policies':{'jobs':{'queue-of':'job'}}`, ""},
		"a durable subscriber":     {core(topicWith("t", `<queue name="shop.till"/>`)), `'shop.till':{'queue-of':'t'}`, ""},
		"an undeclared source":     {core(diverting("a", "b", "")), `'queues':['b'],'topics':['a']`, "add --queue a"},
		"a created sibling":        {core(job), `'to':'jobs'`, `bridge it to "jobs" too`},
		"from topic to queue":      {core(diverting("a", "b", "")), `'to':'b'`, `missed the queue "b"`},
		"an undeclared source where anycast is the default": {
			core(diverting("a", "b", "") + settings("#", tags("default-address-routing-type", "ANYCAST"))),
			`'queues':['a','b']`, "add --topic a",
		},
		"an undeclared source that is a target too": {
			core(diverting("b", "c", "") + diverting("a", "b", "")), `'queues':['b','c']`, "",
		},
		"a source without a queue": {core(noQueue + diverting("in", "b", "")), `{'from':'in','to':'b'}`, "stores nothing"},
		"the same with a filter": {
			core(noQueue + diverting("in", "b", `<filter string="n = 1"/>`)), `{'from':'in','to':'routes-of-in'}`,
			"match no filter",
		},
		"a source whose queue clients create": {core(queues("a", "b") + diverting("a", "b", "")), `'copy':true`, "fills up"},
		"a filter on the address": {
			core(queues("a", "b") + diverting("a", "b", `<filter string="AMQAddress = 'a'"/>`+exclusive)),
			`{'from':'a','to':'b'}`, "",
		},
		"a filter on an origin with a prefix": {
			core(diverting("a", "b", `<filter string="_AMQ_ORIG_ADDRESS IN ('jms.queue.x')"/>`)), `IN ('x')`, "",
		},
		"a filter on an origin whose routes start at a topic": {
			core(job + diverting("job", "b", `<filter string="n = 1"/>`+exclusive) + diverting("b", "c", fromJob)),
			`= 'routes-of-job'`, "becomes their _AMQ_ORIG_ADDRESS",
		},
		"a queue behind a divert that takes everything": {
			core(job + diverting("job", "b", exclusive)), `{'from':'jobs','to':'b'}`, "",
		},
		"a cycle": {
			core(queues("a", "b") + diverting("a", "b", "") + diverting("b", "a", "")),
			`'routes':{'a':{'from':'a','to':'b','copy':true}}`, "cycle b -> a -> b",
		},
		"a transformer": {
			core(queues("a", "b") + diverting("a", "b", "<transformer-class-name>T</transformer-class-name>")),
			`{'queues':['a','b']}`, "Java classes",
		},
		"undeclared ends":       {core(diverting("jms.topic.a", "b", "")), `'queues':['b'],'topics':['a']`, "not declared"},
		"a queue is no address": {core(job + diverting("jobs", "b", "")), `'queues':['job','jobs']`, "does not see queues"},
		"a name that is in use": {core(job + queues("jobs")), `{'queues':['job','jobs']}`, `must use "job"`},
		"dead letters pass no routes": {
			core(job + diverting("job", "b", "") + settings("#", "<dead-letter-address>job</dead-letter-address>")),
			`'dead-letter-address':'jobs'`, "only sent messages",
		},
		"a send past a divert": {core(job + diverting("job", "b", "")), `'to':'jobs'`, `send straight to "jobs"`},
		"a send past a filter": {
			core(topicWith("t", `<queue name="q"><filter string="n = 1"/></queue>`)), `'to':'q'`, `send straight to "q"`,
		},
		"a direct send": {
			core(topicWith("t", `<queue name="q"/>`) + diverting("t", "b", "")), `'to':'q'`, `"t::q" is refused`,
		},
		"a direct send to a queue that took turns": {
			core(strings.Replace(job, "/>", `/><queue name="more"/>`, 1) + diverting("job", "b", "")),
			`{'from':'more','to':'b','copy':true}`, `a send to "job::more"`,
		},
		"consumers of a source without a queue": {
			core(noQueue + diverting("in", "b", "")), `'send-only':true`, "refuses consumers",
		},
		"a bridge in WildFly": {
			`<server><profile><subsystem xmlns="urn:jboss:domain:messaging-activemq:4.0"><server name="default">` +
				`<queue name="q" address="a"/><remote-connector name="c" socket-binding="s"/>` +
				`<bridge name="b" queue-name="q" static-connectors="c"/></server></subsystem></profile>` +
				`<socket-binding-group><outbound-socket-binding name="s"><remote-destination host="${region}" port="1"/>` +
				`</outbound-socket-binding></socket-binding-group></server>`,
			`'b':{'from':'q','to':'amqp://eu:1/topic://a','await_target':true}`, "AMQP",
		},
		"HornetQ in JBoss": {
			`<server><profile><subsystem xmlns="urn:jboss:domain:messaging:1.4"><hornetq-server>` +
				diverting("jms.topic.t", "jms.queue.q", `<filter string="HQPriority > 4"/><exclusive>true</exclusive>`) +
				senders("#", "r s") + `<jms-destinations><jms-queue name="q"/><jms-topic name="t"/></jms-destinations>` +
				`</hornetq-server><hornetq-server name="backup"/></subsystem></profile></server>`,
			`'routes':{'jms.topic.t':{'from':'t','to':'q','selector':'JMSPriority \u003e 4'}}`, "only one server",
		},
	} {
		r, err := translate(c.xml)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if got := valid(t, r); !strings.Contains(got, c.want) || !strings.Contains(notesOf(r), c.note) {
			t.Errorf("%s: %s\n%s", name, got, notesOf(r))
		}
	}
}

func TestQueueOfADurableSubscriberGetsNoRoute(t *testing.T) {
	t.Parallel()
	xml := core(`<addresses><address name="t"><multicast><queue name="shop\.eu.till"/></multicast></address></addresses>`)
	source := Source{
		Read:          func(context.Context, string) ([]byte, error) { return []byte(xml), nil },
		Subscriptions: []string{`shop\.eu.till`},
	}
	r, err := Artemis(t.Context(), source, []string{"broker.xml"})
	if err != nil {
		t.Fatal(err)
	}
	if got := valid(t, r); got != `{'topics':['t']}` || !strings.Contains(notesOf(r), "t till --client-id shop.eu") {
		t.Errorf("%s\n%s", got, notesOf(r))
	}
	source.Subscriptions = []string{"misspelt"}
	if _, err := Artemis(t.Context(), source, []string{"broker.xml"}); err == nil {
		t.Error("a name that is not in the files was accepted")
	}
}

func TestTestsOfTheAddressBecomeTheirResult(t *testing.T) {
	t.Parallel()
	for selector, want := range map[string]string{
		"@ = 'a_b'": "", "'a_b' <> @": "(FALSE)", "@ not in ('x', 'a_b')": "(FALSE)", "@ IS NOT NULL": "",
		"@ IS NULL": "(FALSE)", "@ LIKE 'a!_%' ESCAPE '!'": "", "@ LIKE '_'": "(FALSE)", "@ = home": "'a_b' = home",
		"n = 1 AND NOT @ LIKE '%b'": "n = 1 AND NOT (TRUE)", "x = '@' OR my@ = 'a'": "x = '@' OR my@ = 'a'",
	} {
		got := atDestination(strings.ReplaceAll(selector, "@", destinationName), "a_b")
		if got != strings.ReplaceAll(want, "@", destinationName) {
			t.Errorf("%s became %s, want %s", selector, got, want)
		}
	}
}

func TestAGivenQueueKeepsItsMessagesBesideItsDiverts(t *testing.T) {
	t.Parallel()
	source, files := contents("broker.xml", core(diverting("a", "b", "")))
	source.Queues, source.Topics = []string{"a"}, []string{"b"}
	r, err := Artemis(t.Context(), source, files)
	example{want: `{'queues':['a'],'topics':['b'],'routes':{'a':{'from':'a','to':'b','copy':true}}}`}.check(t, "", r, err)
}
