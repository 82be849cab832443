package attention

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/seqnum"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/selector"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

var firstSeed = flag.Uint64("first-seed", 0, "the first seed of TestListAgreesWithTheClientsLedger")

// Each seed draws a queue or topic with its policy, a sender that may be a service, workers and an operator, and plays
// two simulated hours. After each step, the judge in ledger_test.go says what the list must show and what it must not.
func TestListAgreesWithTheClientsLedger(t *testing.T) {
	least, most := testkit.ByForm[uint64](30, 2000), testkit.ByForm[uint64](150, 2000)
	judged, failed := map[string]int{}, map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+most; seed++ {
		if seed >= *firstSeed+least && len(judged) == 2*len(allSymptoms) {
			break
		}
		w := newWorkload(t, seed)
		for range 2 * 60 * minute / stepTime {
			w.step()
			w.compare()
		}
		for _, fault := range slices.Sorted(maps.Keys(w.faults)) {
			t.Errorf("seed %d: %s %s", seed, fault, w.faults[fault])
			failed[fault]++
		}
		for question := range w.judged {
			judged[question]++
		}
	}
	t.Logf("seeds by verdict: %v; by fault: %v", judged, failed)
	if len(judged) != 2*len(allSymptoms) {
		t.Error("some symptom was never demanded, or never forbidden")
	}
}

const stepTime = 30 * second

// firstPosition is that of the first message with the default priority.
var firstPosition = seqnum.First(4)

// workload is a broker with one address in use, and the clients of that address.
type workload struct {
	*broker
	declared
	random  *rand.Rand
	ledgers []*ledger
	workers []*worker
	sender  sender
	service *service // nil if the sender has no outbox
	// sent counts the messages that were stored, and refusals the steps in a row in which a send was held or refused.
	sent, refusals int
	restarted      int64
	// faults has the first circumstances of each kind of fault, and judged the verdicts that were not left open.
	faults map[string]string
	judged map[string]bool
}

// sender describes the traffic. It sends burst messages in one of every so many steps.
type sender struct {
	burst, every, groups int
	ttl, delay           int64
	asksForReplies       bool
}

// worker is a consumer. It handles up to speed messages in a step, and none if it hangs.
type worker struct {
	link, prefetch uint32
	ledger         *ledger
	speed          int
	// It gives back the messages for which failsFor is true, as failure says.
	failsFor func(*entry) bool
	failure  command.Disposition
	inbox    []received
}

type received struct {
	ref   command.DeliveryRef
	entry *entry
}

func pick[T any](w *workload, choices ...T) T { return choices[w.random.IntN(len(choices))] }

func (w *workload) oneIn(n int) bool { return w.random.IntN(n) == 0 }

func newWorkload(t *testing.T, seed uint64) *workload {
	w := &workload{
		broker: newBroker(t, command.Level), random: rand.New(rand.NewPCG(seed, 2)),
		faults: map[string]string{}, judged: map[string]bool{},
	}
	w.createAddress()
	w.declarePolicy()
	w.drawSender()
	if w.oneIn(2) {
		w.service = &service{rows: map[string][]row{}, lastBlocked: map[string]int64{}}
		w.startRelay()
	}
	for _, l := range w.ledgers {
		for range pick(w, 0, 1, 1, 2) {
			w.startWorker(l)
		}
	}
	return w
}

func (w *workload) createAddress() {
	w.name, w.topic = "work", w.oneIn(3)
	subscriptions := []string{""}
	switch {
	case w.topic:
		subscriptions = []string{"a", "b"}
	case w.oneIn(20):
		w.name, w.temporary = command.TemporaryAddress(command.Anycast, "replies"), true
		w.do(&command.TemporaryCreate{Requester: command.Requester{Conn: w.conn, Request: 1}, Address: w.name})
	default:
		if w.oneIn(20) {
			w.name = "DLQ.work"
		}
		w.do(&command.QueueCreate{Name: w.name})
	}
	for _, name := range subscriptions {
		l := &ledger{
			declared: &w.declared, subscription: name, selectsEU: name == "b" && w.oneIn(2), byPosition: map[uint64]*entry{},
		}
		w.ledgers = append(w.ledgers, l)
		if w.topic {
			w.do(&command.SubscriptionDeclare{
				Requester: command.Requester{Conn: w.conn, Request: 1}, Topic: w.name, Create: true, Shared: true,
				SubscriptionName: command.SubscriptionName{Name: name, Durable: true}, Filter: w.filter(l.selectsEU),
			})
		}
	}
}

func (w *workload) filter(selectsEU bool) []byte {
	if !selectsEU {
		return nil
	}
	parsed, err := selector.Parse("JMSCorrelationID = 'EU'")
	testkit.Must(w.t, err)
	return parsed.AppendTo(nil)
}

// declarePolicy allows no dead letters, because those have their own alert.
func (w *workload) declarePolicy() {
	w.stallTime = -1
	if w.temporary {
		w.do(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.MaxFailures}}})
		return
	}
	values := []command.PolicyValue{{Setting: command.MaxFailures}}
	set := func(s command.Setting, n int64) {
		values = append(values, command.PolicyValue{Setting: s, Number: uint64(n)})
	}
	if w.oneIn(4) {
		w.stallTime = pick(w, 0, minute, minute, 40*minute)
		set(command.StallTime, w.stallTime)
	}
	if w.oneIn(3) {
		w.maxMessages = pick(w, 20, 100)
		whenFull := pick[int64](w, command.FullRefuse, command.FullHold, command.FullRing)
		w.ring = whenFull == command.FullRing
		set(command.MaxMessages, int64(w.maxMessages))
		set(command.WhenFull, whenFull)
	}
	if w.serial = w.oneIn(2); w.serial {
		set(command.Groups, command.GroupsSerial)
	}
	if w.retryFor = w.oneIn(3); w.retryFor {
		set(command.RetryFor, 24*60*minute)
	} else {
		set(command.RedeliveryDelay, pick(w, 0, minute, 20*minute))
	}
	if w.oneIn(8) {
		set(command.Exclusive, 1)
	}
	if w.lastValue = w.oneIn(12); w.lastValue {
		values = append(values, command.PolicyValue{Setting: command.LastValueKey, Text: "absent"})
	}
	if target := w.declareTargets(); target != "" {
		values = append(values, command.PolicyValue{Setting: command.ExpiryAddress, Text: target})
	}
	slices.SortFunc(values, func(a, b command.PolicyValue) int { return cmp.Compare(a.Setting, b.Setting) })
	if answer := w.do(&command.PolicyPut{Request: 1, Pattern: w.name, Values: values}); answer[0].Refusal != nil {
		w.t.Fatal(answer[0].Refusal)
	}
}

// declareTargets sets up the queues that take dead and expired messages, and returns the expiry-address.
func (w *workload) declareTargets() string {
	deadLetters := "failed"
	if w.takesDeadLetters = w.oneIn(12); w.takesDeadLetters {
		deadLetters = w.name
	}
	w.do(&command.PolicyPut{Pattern: "other", Values: []command.PolicyValue{
		{Setting: command.DeadLetterAddress, Text: deadLetters},
	}})
	target := pick(w, "", "", "", "DLQ.other", "failed", "live")
	if w.expiresIntoWork = target == "live"; w.expiresIntoWork {
		w.consume(command.LinkOpen{Address: target}, 0)
	}
	return target
}

func (w *workload) drawSender() {
	traffic := pick(w, [2]int{0, 1}, [2]int{1, 1}, [2]int{3, 1}, [2]int{1, 8}, [2]int{40, 60})
	w.sender = sender{
		burst: traffic[0], every: traffic[1], groups: pick(w, 0, 1, 4),
		ttl: pick(w, 0, 0, minute, 3*minute, 30*minute), delay: pick(w, 0, 0, 0, 0, 10*minute), asksForReplies: w.oneIn(4),
	}
	if w.sender.ttl != 0 && w.sender.ttl <= w.sender.delay { // the broker would refuse that
		w.sender.ttl += w.sender.delay
	}
}

func (w *workload) startWorker(l *ledger) {
	x := &worker{ledger: l, prefetch: pick[uint32](w, 1, 5, 50), speed: pick(w, 0, 1, 10, 10, 10)}
	x.failsFor = pick(w,
		func(*entry) bool { return false }, func(*entry) bool { return false }, func(*entry) bool { return false },
		func(e *entry) bool { return e.group == "0" }, func(*entry) bool { return true })
	failed := command.Disposition{Outcome: command.Modified, Failed: true}
	released := command.Disposition{Outcome: command.Released}
	x.failure = pick(w, failed, failed, released, retryLater(0), retryLater(5*second))
	open := command.LinkOpen{Address: w.name, Filter: w.filter(l.selectsEU || (!w.topic && w.oneIn(6)))}
	if w.topic {
		open.Routing = command.Multicast
		open.Subscription = command.Subscription{Name: l.subscription, Durable: true, Shared: true, Global: true}
	}
	w.consume(open, x.prefetch)
	x.link = w.links
	w.workers = append(w.workers, x)
	x.ledger.workers++
	w.collect()
}

// retryLater is how a service returns a message during an outage of its database. A delay of 0 names none.
func retryLater(delay int64) command.Disposition {
	var notes message.MapBuilder
	notes.Text("x-opt-oncemq-last-error", "the database is down")
	if delay > 0 {
		notes.Long("x-opt-delivery-delay", delay)
	}
	return command.Disposition{Outcome: command.Modified, Annotations: notes.Bytes()}
}

// collect hands the broker's deliveries to their workers.
func (w *workload) collect() {
	for w.Due() {
		w.do(&command.QueueCreate{Name: "clock"})
		w.held = append(w.held, slices.DeleteFunc(w.Tick(), func(e command.Effect) bool {
			return e.Kind != command.EffectDeliver
		})...)
	}
	for _, d := range w.held {
		x := w.workers[slices.IndexFunc(w.workers, func(x *worker) bool { return x.link == d.Link })]
		e := x.ledger.byPosition[d.Ref.Message]
		e.holder = x
		x.inbox = append(x.inbox, received{d.Ref, e})
	}
	w.held = nil
}

func (w *workload) step() {
	w.Now += stepTime
	w.expire()
	w.do(&command.QueueCreate{Name: "clock"})
	w.collect()
	w.intervene()
	for _, x := range w.workers {
		for range min(x.speed, 2*int(x.prefetch)+2) {
			w.handle(x)
		}
	}
	switch sends := w.oneIn(w.sender.every); {
	case w.service != nil:
		if sends {
			w.addRows()
		}
		w.disturbService()
		w.runRelays()
	case sends:
		w.sendBurst()
	default:
		w.refusals = 0
	}
}

func (w *workload) expire() {
	for _, l := range w.ledgers {
		l.expire(w.Now)
	}
}

// intervene changes something about every 20 minutes.
func (w *workload) intervene() {
	l := pick(w, w.ledgers...)
	switch n := w.random.IntN(400); {
	case n < 3:
		w.drawSender()
	case n < 5:
		w.startWorker(l)
	case n < 8 && len(w.workers) > 0:
		w.stopWorker(pick(w, w.workers...))
	case n == 8, n == 9, n < 14 && w.paused:
		w.paused = !w.paused
		w.do(&command.QueuePause{Name: w.name, Paused: w.paused})
	case w.topic && (n == 20 || (n < 25 && l.ownPause)):
		l.ownPause = !l.ownPause
		action := map[bool]command.SubscriptionAction{true: command.SubscriptionPause, false: command.SubscriptionResume}
		id := w.Machine.SubscriptionsOf(w.name, w.Now)[slices.Index(w.ledgers, l)].ID
		w.do(&command.SubscriptionChange{Topic: w.name, ID: id, Action: action[l.ownPause]})
	case n == 30:
		w.Reload()
		w.restarted = w.Now
	}
	for _, l := range w.ledgers {
		for _, e := range l.open {
			e.inPause = e.inPause && l.paused
			e.inOwnPause = e.inOwnPause && l.ownPause
		}
	}
	w.collect()
}

func (w *workload) stopWorker(x *worker) {
	w.workers = slices.DeleteFunc(w.workers, func(other *worker) bool { return other == x })
	x.ledger.workers--
	for _, r := range x.inbox {
		r.entry.holder = nil
	}
	w.expire()
	w.do(&command.LinkEnd{Conn: w.conn, Link: x.link})
}

func (w *workload) sendBurst() {
	isRefused := false
	for range w.sender.burst {
		isRefused = !w.sendOne() || isRefused
	}
	w.refusals++
	if !isRefused {
		w.refusals = 0
	}
}

// sendOne reports whether the message was accepted.
func (w *workload) sendOne() bool {
	s, region := w.sender, pick(w, "EU", "US", "US")
	e := entry{due: w.Now + s.delay, isRequest: s.asksForReplies}
	if s.groups > 0 {
		e.group = fmt.Sprint(w.random.IntN(s.groups))
	}
	header := message.Header{Priority: 4}
	if s.ttl != 0 {
		header.TTL = message.Some(uint32(s.ttl))
		e.expires = w.Now + s.ttl
	}
	payload := message.AppendHeader(nil, &header)
	if s.delay != 0 {
		payload = message.AppendMessageAnnotations(payload,
			message.Map{{Key: message.Symbol("x-opt-delivery-delay"), Value: s.delay}})
	}
	properties := message.Properties{CorrelationID: region, GroupID: e.group}
	if s.asksForReplies {
		properties.ReplyTo = "replies"
	}
	payload = append(message.AppendProperties(payload, &properties), body(1)...)
	send := &command.Send{Conn: w.conn, Link: 9999, Request: 1, Address: w.name, Message: payload}
	if w.HoldsAt(w.name) || slices.ContainsFunc(w.do(send), func(e command.Effect) bool { return e.Refusal != nil }) {
		return false
	}
	for _, l := range w.ledgers {
		if !l.selectsEU || region == "EU" {
			e.inPause, e.inOwnPause = l.paused, l.ownPause
			l.open = append(l.open, new(e))
			l.byPosition[firstPosition+uint64(w.sent)] = l.open[len(l.open)-1]
			l.unsure = l.unsure || (l.ring && len(l.open) > l.maxMessages)
		}
	}
	w.sent++
	w.collect()
	return true
}

func (w *workload) handle(x *worker) {
	if len(x.inbox) == 0 {
		return
	}
	r := x.inbox[0]
	x.inbox = x.inbox[1:]
	r.entry.holder = nil
	how := command.Disposition{Outcome: command.Accepted}
	if x.failsFor(r.entry) {
		how = x.failure
		r.entry.failed = r.entry.failed || how.Failed || bytes.Contains(how.Annotations, []byte("delay"))
		x.ledger.expire(w.Now)
	} else {
		x.ledger.finish(r.entry, w.Now)
	}
	w.do(&command.Settle{Conn: w.conn, Link: x.link, Refs: []command.DeliveryRef{r.ref}, Disposition: how})
	w.do(&command.Allow{Conn: w.conn, Link: x.link, Messages: 1, Bytes: 1 << 20})
	w.collect()
}

// compare holds the list against the judge's verdicts.
func (w *workload) compare() {
	var list []Concern
	for _, p := range Select(w.Machine.Problems(w.Now), stallTime) {
		if p.Address == w.name {
			list = append(list, Describe(&p, Program{}, stallTime))
		}
	}
	check := func(l *ledger, s symptom, v verdict, mayShow, mustNotShow bool) {
		if v.demands || v.forbids {
			w.judged[fmt.Sprintf("%s demanded=%v", s, v.demands)] = true
		}
		if fault := v.fault(s, mayShow, mustNotShow); fault != "" && w.faults[fault] == "" {
			w.faults[fault] = fmt.Sprintf("in %q at %d: %+v, %+v; the list has %+v",
				l.subscription, w.Now, w.declared, w.sender, list)
		}
	}
	at := moment{w.Now, w.restarted}
	for _, l := range w.ledgers {
		shows := func(reasons ...string) bool {
			return slices.ContainsFunc(list, func(c Concern) bool {
				return c.Subscription == l.subscription && slices.Contains(reasons, c.Reason)
			})
		}
		isOld := shows("hung", "looping", "unread", "behind", "failing")
		isStopped := slices.ContainsFunc(list, func(c Concern) bool {
			return c.Subscription == l.subscription && c.Stopped > 0
		})
		check(l, oldWork, l.judge(oldWork, at), isOld, isOld)
		check(l, lostWork, l.judge(lostWork, at), shows("losing", "dropping"), shows("losing"))
		check(l, stoppedWork, l.judge(stoppedWork, at), isStopped, isStopped)
		check(l, longPause, l.judge(longPause, at), shows("paused"), shows("paused"))
	}
	isFull := slices.ContainsFunc(list, func(c Concern) bool { return c.Reason == "full" || c.Reason == "nearly-full" })
	if w.service == nil {
		check(w.ledgers[0], blockedSender, w.judgeSenders(), isFull, isFull)
		return
	}
	list = w.service.blockedEntries(w.Now)
	for _, address := range []string{w.name, misspelt} {
		at := slices.IndexFunc(list, func(c Concern) bool { return c.Address == address })
		isOld := at >= 0 && seconds(list[at].Age) >= 5*time.Minute
		check(w.ledgers[0], blockedRows, w.service.judge(address, w.Now), isOld, at >= 0)
	}
}

// judgeSenders demands an entry for a sender that has been held or refused in each step of ten minutes.
func (w *workload) judgeSenders() verdict {
	stored := 0
	for _, l := range w.ledgers {
		stored += len(l.open)
	}
	hasRoom := w.maxMessages == 0 || w.ring || (2*stored < w.maxMessages && w.sender.delay == 0)
	isBlocked := int64(w.refusals)*stepTime >= 10*minute
	return w.ledgers[0].excuse(blockedSender, verdict{demands: isBlocked, forbids: hasRoom && w.refusals == 0})
}
