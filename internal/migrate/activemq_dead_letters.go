package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

const sharedDeadLetterQueue = "ActiveMQ.DLQ"

// deadLetterStrategy says where Classic put rejected and expired messages.
type deadLetterStrategy struct {
	e *element
	// target returns the destination for an address, without a pattern. It is nil if the messages were dropped.
	target       func(old *oldAddress) destination
	keepsExpired bool
}

// place has the destinations of one kind that match a pattern.
type place struct{ kind, pattern string }

// isOn takes a switch that is on unless the file says otherwise.
func isOn(r *report, e *element, name string) bool {
	return e.peek(name) == nil || r.boolean(e.take(name))
}

// textOr takes a value that may be empty, and returns usual if it is missing.
func textOr(r *report, e *element, name, usual string) string {
	if e.peek(name) == nil {
		return usual
	}
	return r.text(e.take(name))
}

func readDeadLetterStrategy(r *report, entry *element) deadLetterStrategy {
	shared := destination{kind: adminapi.KindQueue, name: sharedDeadLetterQueue}
	s := deadLetterStrategy{e: entry, target: func(*oldAddress) destination { return shared }}
	for _, s.e = range inline(r, entry, "deadLetterStrategy", "sharedDeadLetterStrategy") {
		for _, kind := range classicKinds {
			for _, e := range inline(r, s.e, "deadLetterQueue", kind) {
				shared.kind = kind
				shared.name = physicalName(r, e)
			}
		}
	}
	for _, s.e = range inline(r, entry, "deadLetterStrategy", "individualDeadLetterStrategy") {
		s.target = readIndividualTargets(r, s.e)
		r.note(Changed, s.e, "unless an address is declared, its dead letters go to DLQ.NAME, and any expired "+
			"messages that are kept go to %s", expiredQueue)
	}
	for _, s.e = range entry.all("deadLetterStrategy", "discarding") {
		s.target = nil
		r.note(Changed, s.e, "dead letters are not dropped, but go to the queue DLQ.NAME")
	}
	s.keepsExpired = isOn(r, s.e, "processExpired") && s.target != nil
	return s
}

func readIndividualTargets(r *report, e *element) func(old *oldAddress) destination {
	type naming struct{ kind, prefix, suffix string }
	byKind := map[string]naming{}
	for _, word := range []string{"Queue", "Topic"} {
		kind := strings.ToLower(word)
		n := naming{
			kind: adminapi.KindTopic, prefix: textOr(r, e, kind+"Prefix", sharedDeadLetterQueue+"."+word+"."),
			suffix: r.text(e.take(kind + "Suffix")),
		}
		if isOn(r, e, "useQueueFor"+word+"Messages") {
			n.kind = adminapi.KindQueue
		}
		if kind == adminapi.KindTopic && r.boolean(e.peek("destinationPerDurableSubscriber")) {
			n.suffix = anyWord + n.suffix
		}
		byKind[kind] = n
	}
	return func(old *oldAddress) destination {
		n := byKind[old.kind]
		return destination{kind: n.kind, name: n.prefix + old.name + n.suffix}
	}
}

func (c *classic) declareDeadLetterQueue(s deadLetterStrategy, old *oldAddress) {
	if s.target == nil {
		return
	}
	switch d := s.target(old); {
	case d.kind != adminapi.KindQueue || strings.ContainsAny(d.name, ",>") || len(d.name) > command.MaxSettingText:
		c.r.note(Unsupported, s.e, "only one queue, with a name of up to %d bytes, can take these messages; they go "+
			"to DLQ.NAME and %s", command.MaxSettingText, expiredQueue)
	case !strings.Contains(d.name, anyWord):
		name := c.declare(s.e, d)
		for _, route := range c.routes {
			if route.From == name {
				c.r.note(Unsupported, s.e, "routes take only sent messages, so dead letters stay in %q", name)
			}
		}
	}
}

// setDeadLetters keeps the old queue if that is declared, and otherwise uses OncemQ's own.
func (c *classic) setDeadLetters(p policy, x choice) {
	s, queue := x.deadLetters, ""
	if s.target != nil {
		d := s.target(x.old)
		if d.kind == adminapi.KindQueue && c.declared.kind(d.name) == d.kind && len(d.name) <= command.MaxSettingText {
			queue = d.name
		}
	}
	p[command.DeadLetterAddress] = value{text: queue, from: s.e}
	if s.keepsExpired {
		p[command.ExpiryAddress] = value{text: cmp.Or(queue, expiredQueue), from: s.e}
	}
}

// formerPlaces returns where Classic kept the dead letters of a name. If it dropped them, that is the name itself.
func (c *classic) formerPlaces(name string) (all []place) {
	for _, x := range c.choices(name) {
		d := destination{kind: x.old.kind, name: x.old.name}
		if x.deadLetters.target != nil {
			d = x.deadLetters.target(x.old)
		}
		if known, _, isWitness := strings.Cut(d.name, anyWord); isWitness {
			d.name = known[:strings.LastIndex(known, ".")+1] + pattern.Many
		}
		all = append(all, place{d.kind, d.name})
	}
	return all
}

// findExpiredOrigins sets witnesses and expiredFrom.
func (c *classic) findExpiredOrigins() error {
	all, err := witnesses(c.patterns())
	names := slices.Sorted(maps.Keys(c.declared.byName))
	for _, w := range all {
		names = append(names, w.name)
		c.witnesses.Put(w.pattern, w)
	}
	for _, name := range names {
		if safest(c.policies(name))[command.ExpiryAddress].text != expiredQueue {
			continue
		}
		for _, p := range c.formerPlaces(name) {
			if !slices.Contains(c.expiredFrom, p) {
				c.expiredFrom = append(c.expiredFrom, p)
			}
		}
	}
	return err
}

// writtenPolicy returns the policy that the definitions give a name. An undeclared one gets that of its witness, which
// can be more cautious than its own.
func (c *classic) writtenPolicy(name string) policy {
	if matching := c.witnesses.Matching(name); len(matching) > 0 && c.declared.byName[name] == nil {
		name = slices.MaxFunc(matching, func(a, b witness) int { return pattern.Compare(a.pattern, b.pattern) }).name
	}
	return safest(c.policies(name))
}

// displacedInto returns where Classic kept the messages that now go to one of OncemQ's own dead-letter queues.
func (c *classic) displacedInto(name string) (all []place) {
	if origin, ok := strings.CutPrefix(name, command.DeadLetterPrefix); ok && !isDeadLetterQueue(origin) {
		if target := c.writtenPolicy(origin)[command.DeadLetterAddress].text; target == "" || target == origin {
			all = c.formerPlaces(origin)
		}
	}
	if name == expiredQueue {
		all = append(all, c.expiredFrom...)
	}
	return all
}
