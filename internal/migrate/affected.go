package migrate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/pattern"
)

// This file finds the addresses that a note concerns. It goes by the names of elements, so that it also works inside
// those that no reader understands.

// These tables cover the files of all brokers. Read only.
var (
	// addressValues has the elements and attributes whose value is a list of addresses.
	addressValues = []string{
		"address", "forwarding-address", "queue-name", "address-match", "queue-match", "address-filter", "destination",
		"queue", "topic", "physicalName", "inboundQueueName", "outboundQueueName", "localQueueName", "inboundTopicName",
		"outboundTopicName", "localTopicName",
	}
	// addressLabels has the elements whose name or match is an address.
	addressLabels = []string{
		"address", "queue", "topic", "jms-queue", "jms-topic", "destination", "address-setting", "security-setting",
		"compositeQueue", "compositeTopic", "virtualTopic",
	}
)

// naming returns the children of e that name addresses.
func (e *element) naming() (all []*element) {
	for _, child := range e.children {
		isLabel := (child.name == "name" || child.name == "match") && slices.Contains(addressLabels, e.name)
		if child.text != "" && (isLabel || slices.Contains(addressValues, child.name)) {
			all = append(all, child)
		}
	}
	return all
}

// addressFinder caches the addresses that each element names.
type addressFinder struct {
	quiet *report
	old   dialect
	found map[*element][]string
}

// affected returns the addresses that e or its ancestors name, sorted. If e was left out, it adds those named inside.
func (f *addressFinder) affected(e *element) (names []string) {
	for p := e; p != nil; p = p.parent {
		names = append(names, f.named(p)...)
	}
	if e.leftOut {
		names = append(names, f.inside(e)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func (f *addressFinder) inside(e *element) (names []string) {
	for _, child := range e.children {
		if !strings.HasPrefix(child.name, "exclude") {
			names = append(append(names, f.named(child)...), f.inside(child)...)
		}
	}
	return names
}

func (f *addressFinder) named(e *element) []string {
	names, known := f.found[e]
	if known {
		return names
	}
	if e.address != "" {
		names = append(names, e.address)
	}
	for _, value := range e.naming() {
		if text, err := f.quiet.substitute(value, nil); err == nil {
			names = append(names, f.old.resolve(value, text)...)
		} else {
			names = append(names, value.text)
		}
	}
	f.found[e] = names
	return names
}

// matching returns a name or wildcard with the declared addresses that it stands for. # needs no such list.
func (a *addresses) matching(shown string, applies func(old *oldAddress) bool) []string {
	names := []string{withoutPrefix(shown)}
	for name, all := range a.byName {
		if names[0] != command.AnyWords && slices.ContainsFunc(all, applies) {
			names = append(names, name)
		}
	}
	return names
}

func (n *artemisNames) resolve(e *element, text string) (names []string) {
	for _, part := range nameList(text) {
		x := n.syntax.parse(e, part, nil)
		if x.expression == nil && e.name != "match" {
			names = append(names, withoutPrefix(part))
			continue
		}
		applies := func(old *oldAddress) bool { return x.test(old.name) == always }
		names = append(names, n.declared.matching(cmp.Or(x.pattern, part), applies)...)
	}
	return names
}

func (c *classic) resolve(e *element, text string) (names []string) {
	kind := adminapi.KindQueue
	if strings.Contains(strings.ToLower(e.parent.name+e.name), adminapi.KindTopic) {
		kind = adminapi.KindTopic
	}
	for _, d := range parseDestinations(kind, text) {
		if !pattern.HasWildcard(d.pattern) {
			names = append(names, withoutPrefix(d.name))
			continue
		}
		names = append(names, c.declared.matching(d.pattern, func(old *oldAddress) bool { return d.test(old) == always })...)
	}
	return names
}

func (*openMQ) resolve(_ *element, text string) []string { return []string{text} }
