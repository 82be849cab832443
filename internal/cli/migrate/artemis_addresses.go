package migrate

import (
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
)

const managedElsewhere = "OncemQ is managed through its admin API, and publishes its events on $events.#"

// addressReader reads the declarations of addresses.
type addressReader struct {
	r     *report
	names *artemisNames
}

func (n *artemisNames) readAddresses(r *report, config *element) {
	a := addressReader{r, n}
	for _, e := range config.all("addresses", "address") {
		a.readAddress(e)
	}
	for _, e := range config.all("queues", "queue") {
		a.readCoreQueue(e)
	}
	for _, kind := range []string{admin.KindQueue, admin.KindTopic} {
		for _, e := range config.all(kind) {
			name := r.required(e, "name")
			if n.prefixed {
				name = "jms." + kind + "." + name
			}
			if old, _ := a.declare(e, name, kind); kind == admin.KindQueue {
				a.readQueue(old, e)
			}
		}
	}
}

// declare is that of addresses. A topic gets its queues from its subscribers.
func (a addressReader) declare(e *element, oldName, kind string) (old *oldAddress, name string) {
	if a.names.isManagement(oldName) {
		a.r.note(Unsupported, e, managedElsewhere)
		e.takeTree()
		return &oldAddress{}, ""
	}
	old, name = a.names.declared.declare(e, oldName, kind)
	if kind == admin.KindTopic {
		old.queues = []*element{nil}
	}
	return old, name
}

// readAddress reads an address of Artemis 2.
func (a addressReader) readAddress(e *element) {
	queues, subscriptions := e.all("anycast", "queue"), e.all("multicast", "queue")
	anycast, multicast := e.peek("anycast") != nil, e.peek("multicast") != nil
	kind := admin.KindTopic
	if anycast && (len(queues) > 0 || len(subscriptions) == 0) {
		kind = admin.KindQueue
	}
	old, name := a.declare(e, a.r.required(e, "name"), kind)
	switch {
	case name == "":
	case anycast && multicast:
		a.r.note(Changed, e, "it is both anycast and multicast, which an address cannot be; it became a %s", kind)
	case !anycast && !multicast:
		a.r.note(Changed, e, "it has no routing type; it became a topic")
	}
	if kind == admin.KindQueue && len(queues) == 0 {
		old.queues = []*element{nil}
	}
	for _, queue := range queues {
		a.readQueue(old, queue)
		if queueName, _ := command.CutPrefix(a.r.required(queue, "name")); name != "" && queueName != name {
			a.r.note(Unsupported, queue, "a queue has the name of its address; its consumers must use %q", name)
		}
	}
	for _, subscription := range subscriptions {
		a.readSubscription(old, subscription, name)
	}
}

// readCoreQueue reads a queue that names its address, as HornetQ has them. Each queue of an address gets every
// message, so one with another name than its address is a subscription.
func (a addressReader) readCoreQueue(e *element) {
	oldName := a.r.required(e, "address")
	if a.r.required(e, "name") == oldName && !strings.HasPrefix(oldName, "jms.topic.") {
		old, _ := a.declare(e, oldName, admin.KindQueue)
		a.readQueue(old, e)
	} else {
		old, name := a.declare(e, oldName, admin.KindTopic)
		a.readSubscription(old, e, name)
	}
}

func (a addressReader) readQueue(old *oldAddress, e *element) {
	old.queues = append(old.queues, e)
	for _, name := range []string{"exclusive", "last-value", "last-value-key", "ring-size"} {
		e.take(name)
	}
	if durable := e.take("durable"); durable != nil && !a.r.boolean(durable) {
		a.r.note(Changed, durable, "every queue is durable")
	}
}

// readSubscription reads a multicast queue. Policies cannot name one, so it counts as a queue without settings.
func (a addressReader) readSubscription(old *oldAddress, e *element, topic string) {
	old.queues = append(old.queues, &element{})
	name := a.r.required(e, "name")
	if e.peek("filter") == nil {
		a.names.unfiltered[old.name] = append(a.names.unfiltered[old.name], name)
	}
	if topic == "" {
		return
	}
	if old.kind != admin.KindTopic {
		a.r.note(Unsupported, e, "a queue cannot have subscriptions; publish to a topic with another name")
		return
	}
	filter := ""
	if f := e.take("filter"); f != nil {
		f.takeTree()
		filter = " --selector FILTER"
	}
	a.r.note(Manual, e, "a subscription belongs to a user; run: oncemq sub create %s %s --user USER%s",
		shellWord(topic), shellWord(name), filter)
}

// shellWord quotes text if a shell would change it.
func shellWord(text string) string {
	if strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789._-/") == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
