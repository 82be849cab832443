package migrate

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// settingReader translates one address setting.
type settingReader struct {
	r    *report
	rule rule
	// lessSpecific has the rules from which this one can inherit, the most specific last.
	lessSpecific []rule
	declared     *addresses
	settings     []setting
}

func (s *settingReader) read() []setting {
	for from, to := range map[string]string{
		"max-delivery-attempts": "max-failures", "redelivery-delay": "redelivery-delay",
		"expiry-delay": "default-ttl", "max-expiry-delay": "max-ttl",
	} {
		if e := s.rule.e.take(from); e != nil {
			s.set(e, to, s.r.count(e))
		}
	}
	if e := s.rule.e.take("id-cache-size"); e != nil {
		s.settings = append(s.settings, readDuplicateIDs(s.r, e))
	}
	s.readBackOff()
	s.readDeadLetters()
	s.readExpiryAddress()
	s.readLimits()
	s.readAutoCreate()
	return append(s.settings, readQueueBehaviour(s.r, s.rule.e, "default-")...)
}

func (s *settingReader) set(from *element, name string, value any) {
	s.settings = append(s.settings, newSetting(from, name, value))
}

// takeAny takes the rule's own elements with the given names, and returns one of them or nil.
func (s *settingReader) takeAny(names ...string) (found *element) {
	for _, name := range names {
		found = cmp.Or(found, s.rule.e.take(name))
	}
	return found
}

// effective returns the rule's own element, or else the one that it inherits, or nil.
func (s *settingReader) effective(name string) *element {
	if e := s.rule.e.peek(name); e != nil {
		return e
	}
	for _, x := range slices.Backward(s.lessSpecific) {
		if e := x.e.peek(name); e != nil && x.covers(s.rule.match) {
			return e
		}
	}
	return nil
}

func readDuplicateIDs(r *report, e *element) setting {
	r.note(Changed, e, "IDs are also forgotten after duplicate-retention, 24 h by default")
	return newSetting(e, "duplicate-ids", r.count(e))
}

func (s *settingReader) readBackOff() {
	if e := s.rule.e.take("redelivery-delay-multiplier"); e != nil {
		s.set(e, "redelivery-multiplier", strconv.FormatFloat(s.r.factor(e), 'f', -1, 64))
	}
	if e := s.rule.e.take("redelivery-collision-avoidance-factor"); e != nil {
		s.set(e, "redelivery-jitter", math.Round(100*s.r.factor(e)))
	}
	own := s.takeAny("max-redelivery-delay", "redelivery-delay", "redelivery-delay-multiplier")
	switch longest := s.effective("max-redelivery-delay"); {
	case own == nil:
	case longest == nil:
		// The old broker's default is ten times the first delay. It matters only if the delay grows.
		delay := s.r.count(s.effective("redelivery-delay"))
		if s.r.factor(s.effective("redelivery-delay-multiplier")) > 1 {
			s.set(own, "max-redelivery-delay", 10*min(delay, math.MaxInt64/10))
		}
	case longest == own:
		s.set(own, "max-redelivery-delay", s.r.count(own))
	}
}

// target returns the queue that a dead-letter or expiry address stands for.
func (s *settingReader) target(e *element) string {
	name, _ := command.CutPrefix(s.r.text(e))
	if s.declared.byName[name].kind == admin.KindTopic {
		s.r.note(Unsupported, e, "%q is a topic, and only a queue can take these messages", name)
		return ""
	}
	return name
}

func (s *settingReader) readDeadLetters() {
	own := s.takeAny("dead-letter-address", "auto-create-dead-letter-resources")
	if own == nil {
		return
	}
	address := s.effective("dead-letter-address")
	if s.r.boolean(s.effective("auto-create-dead-letter-resources")) {
		// A queue for each address, named DLQ. and the address, is OncemQ's default.
		if prefix := s.rule.e.peek("dead-letter-queue-prefix"); prefix != nil &&
			prefix.text == command.DeadLetterPrefix {
			prefix.taken = true
		}
		s.r.note(Changed, own, "dead letters go to the queue DLQ.NAME, with no address in common")
		s.set(own, "dead-letter-address", "")
		return
	}
	if s.r.text(address) == "" {
		s.r.note(Changed, own, "dead letters are not dropped, but go to the queue DLQ.NAME")
	}
	s.set(own, "dead-letter-address", s.target(address))
}

func (s *settingReader) readExpiryAddress() {
	if e := s.rule.e.take("expiry-address"); e != nil {
		s.set(e, "expiry-address", s.target(e))
	}
}

// readLimits translates the limit at which the old broker stops taking messages. Under the policy PAGE, the max-size
// settings only say when messages move to disk.
func (s *settingReader) readLimits() {
	own := s.takeAny("address-full-policy", "max-size-bytes", "max-size-messages",
		"page-full-policy", "page-limit-bytes", "page-limit-messages")
	if own == nil {
		return
	}
	policy := s.effective("address-full-policy")
	bytes, messages := s.effective("max-size-bytes"), s.effective("max-size-messages")
	unused := []string{"page-full-policy", "page-limit-bytes", "page-limit-messages"}
	if cmp.Or(s.r.text(policy), "PAGE") == "PAGE" {
		s.r.size(bytes) // a mistake in it is still reported
		policy = s.effective("page-full-policy")
		bytes, messages = s.effective("page-limit-bytes"), s.effective("page-limit-messages")
		unused = []string{"address-full-policy", "max-size-bytes", "max-size-messages"}
	}
	for _, name := range unused {
		if e := s.rule.e.peek(name); e != nil {
			s.r.note(Unneeded, e, "OncemQ keeps every message on disk, and does not page")
		}
	}
	maxBytes, maxMessages := s.r.size(bytes), s.r.count(messages)
	s.set(cmp.Or(bytes, own), "max-bytes", maxBytes)
	s.set(cmp.Or(messages, own), "max-messages", maxMessages)
	s.readWhenFull(policy, maxBytes > 0 || maxMessages > 0)
}

func (s *settingReader) readWhenFull(e *element, limited bool) {
	switch policy := s.r.text(e); {
	case policy != "" && policy != "BLOCK" && policy != "FAIL" && policy != "DROP":
		s.r.fault(e, "%.60q is not PAGE, BLOCK, FAIL or DROP", policy)
	case !limited:
		if e != nil && e.parent == s.rule.e {
			s.r.note(Unneeded, e, "this match has no limit")
		}
	case policy == "BLOCK":
		s.set(e, "when-full", "hold")
	case policy == "DROP":
		s.r.note(Changed, e, "new messages are refused, not dropped silently; when-full=ring drops the oldest")
		fallthrough
	default:
		s.set(cmp.Or(e, s.rule.e), "when-full", "refuse")
	}
}

// readAutoCreate merges the old broker's separate switches for queues and addresses. Any that is off wins.
func (s *settingReader) readAutoCreate() {
	for to, names := range map[string][]string{
		"auto-create": {
			"auto-create-queues", "auto-create-addresses", "auto-create-jms-queues",
			"auto-create-jms-topics",
		},
		"auto-delete": {
			"auto-delete-queues", "auto-delete-addresses", "auto-delete-jms-queues",
			"auto-delete-jms-topics",
		},
	} {
		own := s.takeAny(names...)
		if own == nil {
			continue
		}
		var values []bool
		for _, name := range names {
			if e := s.effective(name); e != nil {
				values = append(values, s.r.boolean(e))
			}
		}
		on := !slices.Contains(values, false)
		if !on && slices.Contains(values, true) {
			s.r.note(Changed, own, "one setting, %s, covers queues and topics; it became false", to)
		}
		s.set(own, to, on)
	}
}

// readQueueBehaviour reads the settings that a queue can have, and an address setting too with a prefix.
func readQueueBehaviour(r *report, e *element, prefix string) (settings []setting) {
	if x := cmp.Or(e.take("exclusive"), e.take(prefix+"exclusive-queue")); x != nil {
		settings = append(settings, newSetting(x, "exclusive", r.boolean(x)))
	}
	lastValue := cmp.Or(e.take("last-value"), e.take(prefix+"last-value-queue"), e.take("last-value-queue"))
	switch key := e.take(prefix + "last-value-key"); {
	case key != nil:
		settings = append(settings, newSetting(key, "last-value-key", r.text(key)))
	case r.boolean(lastValue):
		settings = append(settings, newSetting(lastValue, "last-value-key", "_AMQ_LVQ_NAME"))
	case lastValue != nil:
		settings = append(settings, newSetting(lastValue, "last-value-key", ""))
	}
	if ring := e.peek(prefix + "ring-size"); r.count(ring) > 0 {
		ring.taken = true
		settings = append(settings, newSetting(ring, "max-messages", r.count(ring)),
			newSetting(ring, "when-full", "ring"))
	}
	return settings
}
