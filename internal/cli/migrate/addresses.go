package migrate

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// address is a queue or topic that the files declare.
type address struct {
	name, kind string
	// oldName is what the old broker's matches saw, which may have a prefix such as "jms.queue.".
	oldName string
}

// addresses collects the declared addresses, and puts their own settings into policies.
type addresses struct {
	r        *report
	policies *policies
	byName   map[string]address
}

func readAddresses(r *report, config *element, policies *policies) *addresses {
	a := &addresses{r: r, policies: policies, byName: map[string]address{}}
	for _, e := range config.all("addresses", "address") {
		a.readAddress(e)
	}
	for _, e := range config.all("queues", "queue") {
		a.readCoreQueue(e)
	}
	for _, kind := range []string{admin.KindQueue, admin.KindTopic} {
		for _, e := range config.all(kind) {
			if name, ok := a.declare(e, "jms."+kind+"."+r.required(e, "name"), kind); ok && kind == admin.KindQueue {
				a.readQueueSettings(e, name)
			}
		}
	}
	return a
}

func (a *addresses) names(kind string) (names []string) {
	for _, x := range a.sorted() {
		if x.kind == kind {
			names = append(names, x.name)
		}
	}
	return names
}

func (a *addresses) sorted() []address {
	return slices.SortedFunc(maps.Values(a.byName), func(x, y address) int { return cmp.Compare(x.name, y.name) })
}

// declare adds an address, and returns its name without a prefix. If it cannot, it says why in a note that covers e.
func (a *addresses) declare(e *element, oldName, kind string) (name string, ok bool) {
	name, _ = command.CutPrefix(oldName)
	err := cmp.Or(admin.CheckName(name), admin.CheckNoPrefix(name))
	switch earlier, exists := a.byName[name]; {
	case isInternal(oldName):
		err = errors.New("OncemQ is managed through its admin API, and publishes its events on $events.#")
	case command.IsWildcard(name):
		err = errors.New("a wildcard is not declared; consumers can subscribe to it as it is")
	case strings.Contains(name, "::"):
		err = errors.New(`a name cannot contain "::"`)
	case exists && earlier.kind != kind:
		err = errors.New("a " + earlier.kind + " has the same name, and a name cannot be both; rename one")
	}
	if err != nil {
		a.r.note(Unsupported, e, "%v", err)
		e.takeTree()
		return "", false
	}
	a.byName[name] = address{name: name, kind: kind, oldName: oldName}
	return name, true
}

// readAddress reads an address of Artemis 2.
func (a *addresses) readAddress(e *element) {
	oldName := a.r.required(e, "name")
	queues, subscriptions := e.all("anycast", "queue"), e.all("multicast", "queue")
	anycast, multicast := e.peek("anycast") != nil, e.peek("multicast") != nil
	kind := admin.KindTopic
	if anycast && (len(queues) > 0 || len(subscriptions) == 0) {
		kind = admin.KindQueue
	}
	name, ok := a.declare(e, oldName, kind)
	switch {
	case !ok:
		return
	case anycast && multicast:
		a.r.note(Changed, e, "it is both anycast and multicast, which an address cannot be; it became a %s", kind)
	case !anycast && !multicast:
		a.r.note(Changed, e, "it has no routing type; it became a topic")
	}
	for _, queue := range queues {
		if queueName, _ := command.CutPrefix(a.r.required(queue, "name")); queueName == name {
			a.readQueueSettings(queue, name)
			continue
		}
		a.r.note(Unsupported, queue, "a queue has the name of its address; its consumers must use %q", name)
	}
	for _, subscription := range subscriptions {
		a.reportSubscription(subscription, name, kind)
	}
}

// readCoreQueue reads a queue that names its address, as HornetQ has them. Each queue of an address gets every
// message, so one with another name than its address is a subscription.
func (a *addresses) readCoreQueue(e *element) {
	oldName := a.r.required(e, "address")
	if a.r.required(e, "name") == oldName && !strings.HasPrefix(oldName, "jms.topic.") {
		if name, ok := a.declare(e, oldName, admin.KindQueue); ok {
			a.readQueueSettings(e, name)
		}
	} else if name, ok := a.declare(e, oldName, admin.KindTopic); ok {
		a.reportSubscription(e, name, admin.KindTopic)
	}
}

func (a *addresses) reportSubscription(e *element, topic, kind string) {
	name := a.r.required(e, "name")
	if kind != admin.KindTopic {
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

func (a *addresses) readQueueSettings(e *element, name string) {
	settings := readQueueBehaviour(a.r, e, "")
	if durable := e.take("durable"); durable != nil && !a.r.boolean(durable) {
		a.r.note(Changed, durable, "every queue is durable")
	}
	a.policies.addOwn(name, settings)
}
