package migrate

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// maxAlternatives limits the combinations of rules that are worked out for one name.
const maxAlternatives = 256

// translatedSettings has the children of an address setting that become part of a policy. Read only.
var translatedSettings = slices.Concat(limitSettings, autoCreateSettings, autoDeleteSettings, expirySettings, []string{
	"max-delivery-attempts", "redelivery-delay", "redelivery-delay-multiplier", "max-redelivery-delay",
	"redelivery-collision-avoidance-factor", "dead-letter-address", "auto-create-dead-letter-resources",
	"expiry-address", "expiry-delay", "min-expiry-delay", "max-expiry-delay", "no-expiry", "id-cache-size",
	"default-exclusive-queue", "last-value-queue", "default-last-value-queue", "default-last-value-key",
	"default-ring-size",
})

// inherited has the elements that apply to an address, by name.
type inherited map[string]*element

// addressSettings works out the settings of an address as Artemis does: each comes from the most specific match that
// has it.
type addressSettings struct {
	reader *policyReader
	// settings has the rules from the least to the most specific, and own the elements of each.
	settings []*rule
	own      map[*rule]inherited
	// global has the elements outside of all rules.
	global inherited
}

func readAddressSettings(r *report, config *element, names *artemisNames) *addressSettings {
	s := &addressSettings{
		reader: &policyReader{r: r, names: names, used: map[*element]bool{}},
		own:    map[*rule]inherited{}, global: inherited{},
	}
	if e := config.take("id-cache-size"); e != nil {
		s.global[e.name] = e
	}
	literal := []rune(r.text(config.take("literal-match-markers")))
	for _, x := range names.readRules(r, config.all(settingsPath...), literal) {
		switch {
		case names.isForManagement(x):
			r.leaveOut(Unneeded, x.e, "it is for the old broker's own addresses")
		case isTemporary(x.text):
			r.leaveOut(Unsupported, x.e, "temporary addresses follow only the policies for * and #")
		case x.pattern == "":
			r.note(Changed, x.e, "%s; only the declared addresses follow it exactly", wholeWords)
		}
		s.settings, s.own[x] = append(s.settings, x), takeSettings(r, x.e)
		s.reader.check(s.own[x])
	}
	return s
}

func takeSettings(r *report, e *element) inherited {
	own := inherited{}
	for _, name := range translatedSettings {
		if child := e.take(name); child != nil {
			own[strings.Replace(name, "default-last-value-queue", "last-value-queue", 1)] = child
		}
	}
	if prefix := e.peek("dead-letter-queue-prefix"); prefix != nil && prefix.text == command.DeadLetterPrefix {
		r.accept(prefix)
	}
	return own
}

func (s *addressSettings) policies(name string) (all []policy) {
	names := s.reader.names
	old := names.oldAddresses(name, s.settings)
	created := isDeadLetterQueue(name) && names.declared.byName[name] == nil
	if created {
		old = append(old, s.sharedDeadLetterAddresses()...)
	}
	for _, address := range old {
		alternatives, complete := s.inherit(address.name)
		for _, settings := range alternatives {
			for _, queue := range address.queues {
				all = append(all, s.reader.read(settings, queue))
			}
		}
		if !complete {
			all = append(all, policy{command.MaxFailures: {}, command.ExpiryAddress: {text: expiredQueue}})
		}
	}
	isNamed := func(x *rule) bool { return x.namesDeadLetters() && x.test(old[0].name) == always }
	for i, p := range all {
		if created && !slices.ContainsFunc(s.settings, isNamed) {
			all[i] = p.forDeadLetters()
		}
		all[i][command.QueueOf] = value{text: names.queueOf[name]}
		all[i].setFlag(command.SendOnly, nil, names.sendOnly[name])
		if key := p[command.LastValueKey]; key.text != "" && names.declared.kind(name) == adminapi.KindTopic {
			s.reader.r.note(Changed, key.from, "topics keep every message, not only the last values")
		}
	}
	return all
}

// sharedDeadLetterAddresses returns the addresses under which Artemis may have created queues named DLQ.NAME. Those
// followed the rules of that address, not of their own name.
func (s *addressSettings) sharedDeadLetterAddresses() (all []*oldAddress) {
	creates := func(x *rule) bool { return s.reader.r.boolean(s.own[x]["auto-create-dead-letter-resources"]) }
	if !slices.ContainsFunc(s.settings, creates) {
		return nil
	}
	for _, x := range s.settings {
		if name := s.reader.r.text(s.own[x]["dead-letter-address"]); name != "" {
			all = append(all, &oldAddress{name: name, queues: []*element{nil}})
		}
	}
	return all
}

// inherit returns each set of elements that can apply to an address, and false if there were too many to list.
func (s *addressSettings) inherit(address string) (alternatives []inherited, complete bool) {
	alternatives, complete = []inherited{s.global}, true
	apply := func(x *rule, c certainty) {
		var next []inherited
		if c == sometimes && len(alternatives) > maxAlternatives/2 {
			complete = false
		} else if c == sometimes {
			next = slices.Clone(alternatives)
		}
		for _, settings := range alternatives {
			merged := maps.Clone(settings)
			maps.Copy(merged, s.own[x])
			if !slices.ContainsFunc(next, func(other inherited) bool { return maps.Equal(merged, other) }) {
				next = append(next, merged)
			}
		}
		alternatives = next
	}
	var tied []*rule
	for _, x := range s.settings {
		c := s.reader.names.applies(x, address)
		if c == never {
			continue
		}
		if len(tied) > 0 && !slices.Equal(tied[0].rank, x.rank) {
			tied = nil
		}
		apply(x, c)
		// Any rule of the same rank may come after this one, in any order.
		for range tied {
			for _, other := range tied {
				apply(other, sometimes)
			}
			if !complete {
				break
			}
		}
		tied = append(tied, x)
	}
	return alternatives, complete
}

// createsQueues reports whether clients may have created a queue on an address by using it.
func (s *addressSettings) createsQueues(address string) bool {
	alternatives, complete := s.inherit(address)
	return !complete || slices.ContainsFunc(alternatives, func(settings inherited) bool {
		e := cmp.Or(settings["auto-create-queues"], settings["auto-create-jms-queues"])
		return e == nil || s.reader.r.boolean(e)
	})
}

// defaultKind returns the kind that Artemis gave to a new address if the client named none.
func (s *addressSettings) defaultKind(address string) string {
	kind := adminapi.KindTopic
	for _, x := range s.settings {
		if e := x.e.peek("default-address-routing-type"); e != nil && x.test(address) == always {
			kind = cmp.Or(routedKinds[strings.ToUpper(s.reader.r.text(e))], kind)
		}
	}
	return kind
}

// reportUnusedSettings reports the settings that did not become part of any policy.
func (s *addressSettings) reportUnusedSettings() {
	for _, x := range s.settings {
		for _, name := range limitSettings {
			e := s.own[x][name]
			if e == nil || s.reader.used[e] || s.reader.names.isForManagement(x) {
				continue
			}
			if strings.HasSuffix(name, "-policy") && cmp.Or(s.reader.r.text(e), "PAGE") != "PAGE" {
				s.reader.r.note(Unneeded, e, "no address has a limit under it")
			} else {
				s.reader.r.note(Unneeded, e, "OncemQ keeps every message on disk, and does not page")
			}
		}
		for _, e := range x.e.children {
			if r := s.reader.r; e.taken && !x.e.leftOut && !r.read[e] && !r.noted[e] {
				r.note(Unneeded, e, "it had no effect, because other settings override it")
			}
		}
	}
}
