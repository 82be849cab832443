package migrate

import (
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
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
	var bound []*element
	for _, e := range config.all("queues", "queue") {
		if name := r.required(e, "address"); r.required(e, "name") == name && !strings.HasPrefix(name, "jms.topic.") {
			old, _ := a.declare(e, name, adminapi.KindQueue)
			if routing := e.take("routing-type"); strings.EqualFold(r.text(routing), "MULTICAST") {
				r.note(Changed, routing, "its address became a queue, which refuses the clients of a topic")
			}
			a.readQueue(old, e)
		} else {
			bound = append(bound, e)
		}
	}
	for _, kind := range []string{adminapi.KindQueue, adminapi.KindTopic} {
		for _, e := range config.all(kind) {
			name := r.required(e, "name")
			if n.prefixed {
				name = "jms." + kind + "." + name
			}
			if old, _ := a.declare(e, name, kind); kind == adminapi.KindQueue {
				a.readQueue(old, e)
			}
		}
	}
	for _, e := range bound {
		a.readCoreQueue(e)
	}
}

// readGiven declares the addresses that the user has added. Notes on them go to file.
func (n *artemisNames) readGiven(r *report, source Source, file string) {
	for i, given := range [][]string{source.Queues, source.Topics} {
		for _, oldName := range given {
			flag := &element{name: "--" + kinds[i] + " " + shellWord(oldName), file: file, line: 1}
			old, name := addressReader{r, n}.declare(flag, oldName, kinds[i])
			if name == "" {
				r.fault(flag, "give the name of one address that the files do not declare otherwise")
			}
			old.queues, old.given = []*element{nil}, true
		}
	}
}

// declare is that of addresses. A topic gets its queues from its subscribers.
func (a addressReader) declare(e *element, oldName, kind string) (old *oldAddress, name string) {
	if a.names.isManagement(oldName) {
		a.r.leaveOut(Unsupported, e, managedElsewhere)
		return &oldAddress{}, ""
	}
	old, name = a.names.declared.declare(e, oldName, kind)
	if kind == adminapi.KindTopic {
		old.queues = []*element{nil}
	}
	return old, name
}

// readAddress reads an address of Artemis 2.
func (a addressReader) readAddress(e *element) {
	queues, subscriptions := e.all("anycast", "queue"), e.all("multicast", "queue")
	anycast, multicast := e.peek("anycast") != nil, e.peek("multicast") != nil
	kind := adminapi.KindTopic
	if anycast && (len(queues) > 0 || len(subscriptions) == 0) {
		kind = adminapi.KindQueue
	}
	old, name := a.declare(e, a.r.required(e, "name"), kind)
	switch {
	case name == "":
	case anycast && multicast:
		a.r.note(Changed, e, "it is both anycast and multicast, which an address cannot be; it became a %s", kind)
	case !anycast && !multicast:
		a.r.note(Changed, e, "it has no routing type; it became a topic")
	}
	if kind == adminapi.KindQueue && len(queues) == 0 {
		old.queues = []*element{nil}
	}
	for _, queue := range queues {
		a.readQueue(old, queue)
		a.bind(old, name, queue, true)
	}
	for _, subscription := range subscriptions {
		if name != "" && kind != adminapi.KindTopic {
			old.queues = append(old.queues, &element{})
			a.r.leaveOut(Unsupported, subscription, "a queue cannot have subscriptions; publish to a topic with another name")
		} else {
			a.bind(old, name, subscription, false)
		}
	}
}

// readCoreQueue reads a queue that names another address, as HornetQ has them. By default it gets every message.
func (a addressReader) readCoreQueue(e *element) {
	oldName := a.r.required(e, "address")
	anycast := strings.EqualFold(a.r.text(e.take("routing-type")), "ANYCAST")
	kind := adminapi.KindTopic
	if name, routing := command.CutPrefix(oldName); anycast ||
		(routing != command.Multicast && a.names.declared.kind(name) == adminapi.KindQueue) {
		kind = adminapi.KindQueue
	}
	old, name := a.declare(e, oldName, kind)
	if anycast {
		a.readQueue(old, e)
	}
	a.bind(old, name, e, anycast)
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

// bind leaves a queue to readRoutes, unless it is its address's own. address is the new name of old, or empty.
func (a addressReader) bind(old *oldAddress, address string, e *element, anycast bool) {
	oldName := a.r.required(e, "name")
	if !anycast {
		old.queues = append(old.queues, &element{}) // its settings are not those of the address
	}
	if e.peek("filter") == nil {
		a.names.unfiltered[old.name] = append(a.names.unfiltered[old.name], oldName)
	}
	if name, _ := command.CutPrefix(oldName); address != "" && (name != address || !anycast) {
		a.names.bound = append(a.names.bound, &boundQueue{e: e, name: name, address: address, old: old, anycast: anycast})
	}
}

// shellWord quotes text if a shell would change it.
func shellWord(text string) string {
	if strings.Trim(strings.ToLower(text), "abcdefghijklmnopqrstuvwxyz0123456789._-/") == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
