package migrate

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// The children of an address setting that decide one thing together. Read only.
var (
	limitSettings = []string{
		"address-full-policy", "max-size-bytes", "max-size-messages",
		"page-full-policy", "page-limit-bytes", "page-limit-messages",
	}
	autoCreateSettings = []string{
		"auto-create-queues", "auto-create-addresses", "auto-create-jms-queues", "auto-create-jms-topics",
	}
	autoDeleteSettings = []string{
		"auto-delete-queues", "auto-delete-addresses", "auto-delete-jms-queues", "auto-delete-jms-topics",
	}
	expirySettings = []string{
		"auto-delete-created-queues", "auto-delete-queues-message-count", "auto-delete-queues-delay",
	}
)

// policyReader translates the settings that apply to one queue of Artemis into a policy.
type policyReader struct {
	r     *report
	names *artemisNames
	// used has the elements among limitSettings that have given some policy a limit.
	used map[*element]bool
}

// check records the mistakes in a rule's own elements, also in those that read skips or that other rules override.
func (pr *policyReader) check(own inherited) {
	quiet := policyReader{r: newReport(pr.r.property), names: pr.names, used: map[*element]bool{}}
	quiet.r.faults = pr.r.faults
	quiet.read(own, nil)
	for _, name := range []string{"max-size-bytes", "page-limit-bytes"} {
		quiet.r.size(own[name])
	}
	for _, name := range []string{"address-full-policy", "page-full-policy"} {
		if policy := quiet.r.text(own[name]); !slices.Contains([]string{"", "PAGE", "BLOCK", "FAIL", "DROP"}, policy) {
			quiet.r.fault(own[name], "%.60q is not PAGE, BLOCK, FAIL or DROP", policy)
		}
	}
	pr.r.faults = quiet.r.faults
}

// read translates the settings of an address. queue is the declaration of a queue, or nil for one that clients create.
func (pr *policyReader) read(s inherited, queue *element) policy {
	p := policy{}
	if e := s["max-delivery-attempts"]; e != nil {
		p.setNumber(pr.r, command.MaxFailures, e, pr.r.count(e))
	}
	if e := s["id-cache-size"]; e != nil {
		pr.r.note(Changed, e, "IDs are also forgotten after duplicate-retention, 24 h by default")
		most := int64(command.DuplicateIDs.Info().Max)
		if pr.r.count(e) > most {
			pr.r.note(Changed, e, "an address remembers at most %d IDs", most)
		}
		p.setNumber(pr.r, command.DuplicateIDs, e, min(pr.r.count(e), most))
	}
	exclusive := cmp.Or(queue.peek("exclusive"), s["default-exclusive-queue"])
	p.setFlag(command.Exclusive, exclusive, pr.r.boolean(exclusive))
	pr.readBackOff(p, s)
	pr.readDeadLetters(p, s)
	pr.readExpiry(p, s)
	pr.readLimits(p, s)
	pr.readRing(p, s, queue)
	pr.readLastValue(p, s, queue)
	pr.readSubscriptionExpiry(p, s)
	pr.readSwitch(p, s, command.AutoCreate, autoCreateSettings)
	pr.readSwitch(p, s, command.AutoDelete, autoDeleteSettings)
	return p
}

func (pr *policyReader) readBackOff(p policy, s inherited) {
	if e := s["redelivery-delay-multiplier"]; e != nil && pr.r.factor(e) < 1 {
		pr.r.note(Unsupported, e, "redelivery-multiplier must be at least 1")
	} else if e != nil {
		most := float64(command.RedeliveryMultiplier.Info().Max)
		p.setNumber(pr.r, command.RedeliveryMultiplier, e, int64(min(math.Round(100*pr.r.factor(e)), most)))
	}
	jitter := s["redelivery-collision-avoidance-factor"]
	p.setNumber(pr.r, command.RedeliveryJitter, jitter, int64(math.Round(100*min(pr.r.factor(jitter), 2))))
	delay, longest := s["redelivery-delay"], s["max-redelivery-delay"]
	p.setNumber(pr.r, command.RedeliveryDelay, delay, pr.r.count(delay))
	switch {
	case longest == nil: // Artemis's default is ten times the first delay
		p[command.MaxRedeliveryDelay] = value{
			number: min(10*p[command.RedeliveryDelay].number, command.MaxRedeliveryDelay.Info().Max), from: delay,
		}
	case pr.r.count(longest) == 0: // in Artemis that means no delay
		delete(p, command.RedeliveryDelay)
	default:
		p.setNumber(pr.r, command.MaxRedeliveryDelay, longest, pr.r.count(longest))
	}
}

// target returns the queue that a dead-letter or expiry address represents, or fallback if it cannot be a queue.
func (pr *policyReader) target(e *element, fallback, shown string) string {
	name, routing := command.CutPrefix(pr.r.text(e))
	switch {
	case name == "":
	case pr.names.onlyQueue[name] != "": // these messages pass no routes
		return pr.names.onlyQueue[name]
	case pr.names.declared.kind(name) == adminapi.KindTopic || routing == command.Multicast:
		pr.r.note(Unsupported, e, "%q is a topic, and only a queue can take these messages; they go to %s", name, shown)
		return fallback
	case checkAddress(name) != nil || len(name) > command.MaxSettingText:
		pr.r.note(Unsupported, e, "%.300q cannot be the name of a queue; these messages go to %s", name, shown)
		return fallback
	}
	return name
}

func (pr *policyReader) readDeadLetters(p policy, s inherited) {
	switch address, perQueue := s["dead-letter-address"], s["auto-create-dead-letter-resources"]; {
	case pr.r.boolean(perQueue): // a queue for each address, named DLQ. and the address, is OncemQ's default
		pr.r.note(Changed, cmp.Or(address, perQueue), "dead letters go to the queue DLQ.NAME, with no address in common; "+
			"for a declared queue, NAME is now its own name instead of its address")
	case address != nil && pr.r.text(address) == "":
		pr.r.note(Changed, address, "dead letters are not dropped, but go to the queue DLQ.NAME")
	case address != nil:
		p[command.DeadLetterAddress] = value{text: pr.target(address, "", "DLQ.NAME"), from: address}
	}
}

// readExpiry follows Artemis's order: no-expiry overrides expiry-delay, which overrides the minimum and the maximum.
func (pr *policyReader) readExpiry(p policy, s inherited) {
	address := s["expiry-address"]
	p[command.ExpiryAddress] = value{text: pr.target(address, expiredQueue, expiredQueue), from: address}
	delay := s["expiry-delay"]
	shortest := s["min-expiry-delay"]
	longest := s["max-expiry-delay"]
	isSet := func(e *element) bool { return e != nil && pr.r.text(e) != "-1" }
	var prolongs *element // the element that made messages outlive their own TTL
	switch {
	case pr.r.boolean(s["no-expiry"]):
		prolongs = s["no-expiry"]
	case isSet(delay):
		p.setNumber(pr.r, command.DefaultTTL, delay, pr.r.count(delay))
	case isSet(longest):
		p.setNumber(pr.r, command.MaxTTL, longest, pr.r.count(longest))
		prolongs = shortest
	case isSet(shortest):
		p.setNumber(pr.r, command.DefaultTTL, shortest, pr.r.count(shortest))
		prolongs = shortest
	}
	if isSet(prolongs) {
		p[command.ExpiryAddress] = value{text: cmp.Or(p[command.ExpiryAddress].text, expiredQueue), from: address}
		pr.r.note(Changed, prolongs, "a message still expires at the end of its own TTL, and then goes to %s",
			p[command.ExpiryAddress].text)
	}
}

// readLimits translates the limit at which Artemis stops taking messages. Under the policy PAGE, the max-size settings
// only control when messages move to disk, and the page limits count only if there is a page-full-policy.
func (pr *policyReader) readLimits(p policy, s inherited) {
	whenFull := s["address-full-policy"]
	bytes := s["max-size-bytes"]
	messages := s["max-size-messages"]
	if cmp.Or(pr.r.text(whenFull), "PAGE") == "PAGE" {
		whenFull = s["page-full-policy"]
		bytes = s["page-limit-bytes"]
		messages = s["page-limit-messages"]
	}
	if whenFull == nil {
		return
	}
	pr.used[bytes], pr.used[messages] = true, true
	p.setNumber(pr.r, command.MaxBytes, bytes, pr.r.size(bytes))
	p.setNumber(pr.r, command.MaxMessages, messages, pr.r.count(messages))
	if !p.limited() {
		return
	}
	pr.used[whenFull], p[command.WhenFull] = true, value{number: command.FullRefuse, from: whenFull}
	if whenFull.name == "page-full-policy" {
		pr.r.note(Changed, whenFull, "the limit counts all messages, not only those that were paged")
	}
	switch pr.r.text(whenFull) {
	case "BLOCK":
		p[command.WhenFull] = value{number: command.FullHold, from: whenFull}
	case "DROP":
		pr.r.note(Changed, whenFull, "new messages are refused, not dropped silently; when-full=ring drops the oldest")
	}
}

// readRing comes after readLimits. A declared queue does not inherit default-ring-size.
func (pr *policyReader) readRing(p policy, s inherited, queue *element) {
	ring := s["default-ring-size"]
	if queue != nil {
		ring = queue.peek("ring-size")
	}
	size := pr.r.count(ring)
	switch {
	case size == 0:
		return
	case p.bound(command.MaxMessages) <= uint64(size):
		pr.r.note(Changed, ring, "an address that reaches its limit of messages first has that limit, and no ring")
		return
	case p.limited():
		pr.r.note(Changed, ring, "a ring has no other limits, because it would drop messages to keep them")
	}
	delete(p, command.MaxBytes)
	p.setNumber(pr.r, command.MaxMessages, ring, size)
	p[command.WhenFull] = value{number: command.FullRing, from: ring}
}

// readLastValue lets a key win over the flag, wherever each comes from.
func (pr *policyReader) readLastValue(p policy, s inherited, queue *element) {
	flag := cmp.Or(queue.peek("last-value"), s["last-value-queue"])
	switch key := cmp.Or(queue.peek("last-value-key"), s["default-last-value-key"]); {
	case len(pr.r.text(key)) > command.MaxSettingText:
		pr.r.note(Unsupported, key, "a key can have %d bytes; every message is kept", command.MaxSettingText)
	case pr.r.text(key) != "":
		p[command.LastValueKey] = value{text: pr.r.text(key), from: key}
	case pr.r.boolean(flag):
		p[command.LastValueKey] = value{text: "_AMQ_LVQ_NAME", from: flag}
	}
}

// readSubscriptionExpiry translates the only combination with which Artemis deletes a durable subscription however many
// messages it has. Without a delay, Artemis waits for its next scan, which gives no time to translate.
func (pr *policyReader) readSubscriptionExpiry(p policy, s inherited) {
	delay := s["auto-delete-queues-delay"]
	deletes := strings.EqualFold(pr.r.optional(s["auto-delete-created-queues"]), "true")
	withMessages := pr.r.optional(s["auto-delete-queues-message-count"]) == "-1"
	if deletes && withMessages && pr.r.isCount(delay) && pr.r.count(delay) > 0 {
		p.setSubscriptionExpiry(pr.r, delay, pr.r.count(delay))
		pr.r.note(Changed, delay, "it became subscription-expiry, which deletes only durable subscriptions; "+
			"a queue keeps its messages")
		return
	}
	for _, name := range expirySettings {
		if e := s[name]; e != nil {
			kind, why := pr.names.explain(e)
			pr.r.note(kind, e, "%s", why)
		}
	}
}

// readSwitch merges Artemis's separate switches for queues and addresses. Any that is off wins.
func (pr *policyReader) readSwitch(p policy, s inherited, setting command.Setting, names []string) {
	var on, off *element
	for _, name := range names {
		if e := s[name]; pr.r.boolean(e) {
			on = e
		} else {
			off = cmp.Or(off, e)
		}
	}
	if on != nil && off != nil {
		pr.r.note(Changed, off, "one setting, %s, covers queues and topics; it became false", setting.Info().Name)
	}
	if from := cmp.Or(off, on); from != nil {
		p.setFlag(setting, from, off == nil)
	}
}
