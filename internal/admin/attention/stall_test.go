package attention

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/message"
)

// set replaces the policy of a pattern by one with a single time.
func (b *broker) set(pattern string, s command.Setting, d time.Duration) {
	values := []command.PolicyValue{{Setting: s, Number: uint64(d.Milliseconds())}}
	b.do(&command.PolicyPut{Pattern: pattern, Values: values})
}

// wantWhy checks how often the explanation of the queue "q" contains each text.
func (b *broker) wantWhy(times map[string]int) {
	b.t.Helper()
	q, _ := b.Machine.Watch("q", b.Now)
	all := b.Machine.ProblemsOf("q", b.Now)
	var concerns []Concern
	for _, p := range SelectEarly(all, stallTime) {
		concerns = append(concerns, Describe(&p, Program{}, stallTime))
	}
	why := strings.Join(Explain(&q, all, concerns), "\n")
	for text, want := range times {
		if got := strings.Count(why, text); got != want {
			b.t.Errorf("%q comes %d times, want %d:\n%s", text, got, want, why)
		}
	}
}

func TestWhyOffersAStallTimeOnlyIfNoPolicySetsOne(t *testing.T) {
	b := newBroker(t, command.Level)
	b.set("q", command.StallTime, 0)
	b.send("q", 1, body(1))
	b.pass(24 * time.Hour)
	b.wantWhy(map[string]int{"no consumer is attached": 1, "stall-time": 0})
	b.set("q", command.StallTime, time.Minute)
	b.wantWhy(map[string]int{"start a consumer": 1, "stall-time": 0})
	b.do(&command.PolicyDelete{Pattern: "q"})
	b.wantWhy(map[string]int{"start a consumer": 1, "stall-time": 1})
}

func TestAFewMessagesThatKeepExpiringAreListedUntilOneIsConsumed(t *testing.T) {
	b := newBroker(t, command.Level)
	b.set("#", command.DefaultTTL, time.Second)
	b.policy("ring", command.MaxMessages, 1, command.FullRing)
	b.send("burst", 9, body(1))
	for range 6 {
		b.want()
		b.send("q", 1, body(1))
		b.send("ring", 3, body(1))
		b.pass(time.Minute)
	}
	b.want("dropping q")
	if ring, _ := b.Machine.Watch("ring", b.Now); ring.Expired != 6 || ring.Displaced != 12 {
		t.Errorf("the ring counts %+v", ring.Traffic)
	}
	b.consume(command.LinkOpen{Address: "q"}, 1)
	b.send("q", 1, body(1))
	b.settle(command.Accepted)
	b.want()
}

func TestAnExpiryIsALossUnlessItLeadsToConsumers(t *testing.T) {
	b := newBroker(t, command.Level)
	for from, to := range map[string]string{"first": "second", "second": "work", "orders": "archive"} {
		b.do(&command.PolicyPut{Pattern: from, Values: []command.PolicyValue{
			{Setting: command.ExpiryAddress, Text: to}, {Setting: command.DefaultTTL, Number: 1000},
		}})
	}
	b.consume(command.LinkOpen{Address: "work"}, 0)
	b.send("first", 10, body(1))
	b.send("orders", 10, body(1))
	b.pass(time.Second)
	b.pass(time.Second)
	b.want("losing orders")
}

func TestAQueueOfExpiredMessagesStopsNoWorkAndItsCureHidesNoLoss(t *testing.T) {
	b := newBroker(t, command.Level)
	b.do(&command.PolicyPut{Pattern: "orders", Values: []command.PolicyValue{
		{Setting: command.ExpiryAddress, Text: "q"}, {Setting: command.DefaultTTL, Number: 1000},
	}})
	b.send("orders", 2, body(1))
	b.pass(time.Second)
	b.pass(time.Hour)
	b.wantWhy(map[string]int{"no work has been finished": 0, "stall-time=0": 1, "stall-time": 1})
	b.set("q", command.StallTime, 0)
	b.consume(command.LinkOpen{Address: "q"}, 1) // someone looks at one of them
	b.settle(command.Accepted)
	b.do(&command.LinkEnd{Conn: b.conn, Link: b.links})
	b.send("orders", 10, body(1))
	b.pass(time.Second)
	b.want("losing orders")
}

func TestAPauseExcusesNoLoss(t *testing.T) {
	b := newBroker(t, command.Level)
	b.set("q", command.DefaultTTL, time.Second)
	b.do(&command.QueueCreate{Name: "q"})
	b.do(&command.QueuePause{Name: "q", Paused: true})
	for range 12 {
		b.send("q", 1, body(1))
		b.pass(time.Minute)
	}
	b.want("dropping q", "losing q")
	b.wantWhy(map[string]int{"queue resume q": 1})
}

func TestAPauseIsListedOnlyForNewWork(t *testing.T) {
	b := newBroker(t, command.Level)
	b.send("q", 3, body(1))
	b.do(&command.QueuePause{Name: "q", Paused: true})
	b.Reload()
	b.pass(time.Hour)
	b.want()
	b.send("q", 1, body(1))
	b.pass(10 * time.Minute)
	b.wantWhy(map[string]int{"has waited for 10m0s": 1, "queue resume q": 1, "start a consumer": 0})
	b.set("q", command.StallTime, 26*time.Hour)
	b.want()
}

func TestOneFailingMessageStopsNoWorkButTwoDo(t *testing.T) {
	b := newBroker(t, command.Level)
	b.do(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.Groups, Number: command.GroupsSerial}, {Setting: command.RetryFor, Number: 86_400_000},
	}})
	b.consume(command.LinkOpen{Address: "q"}, 9)
	for failing, group := range []string{"a", "b"} {
		b.send("q", 3, append(message.AppendProperties(nil, &message.Properties{GroupID: group}), body(1)...))
		b.held = b.held[len(b.held)-1:]
		b.settleAs(command.Disposition{Outcome: command.Modified, Failed: true})
		b.pass(time.Hour)
		b.wantWhy(map[string]int{"no work has been finished": failing})
	}
}

func TestWhyNamesTheErrorOfAMessageThatReturnsWithoutAFailure(t *testing.T) {
	b := newBroker(t, command.Level)
	b.consume(command.LinkOpen{Address: "q"}, 1)
	b.send("q", 5, body(1))
	var why message.MapBuilder
	why.Text("x-opt-oncemq-retry-reason", "the database is read-only")
	for range 30 {
		b.pass(time.Second)
		b.settleAs(command.Disposition{Outcome: command.Modified, Annotations: why.Bytes()})
	}
	b.wantWhy(map[string]int{"read-only": 1, "remove the cause": 1, "releases": 0, "add more": 0, "no credit": 0})
}

func TestWhyCountsSkippedDuplicates(t *testing.T) {
	b := newBroker(t, command.Level)
	id := message.AppendApplicationProperties(nil, message.Map{{Key: "_AMQ_DUPL_ID", Value: "order-undefined"}})
	b.send("q", 1, append(id, body(1)...))
	b.wantWhy(map[string]int{"duplicate": 0})
	b.send("q", 7, append(id, body(1)...))
	b.pass(time.Minute)
	b.wantWhy(map[string]int{"stored 1 and skipped 7 duplicates, the last 1m0s ago": 1})
}

// A JMS client that rolls back also releases what it has prefetched.
func TestAttemptsLeaveOutTheReturnsOfPrefetchedMessages(t *testing.T) {
	b := newBroker(t, command.Level)
	b.consume(command.LinkOpen{Address: "q"}, 3)
	b.send("q", 3, body(1))
	for _, failures := range []int{1, 1, 1, 3} {
		for i := range 3 {
			b.settleAs(command.Disposition{Outcome: command.Modified, Failed: i < failures})
		}
	}
	var attempts []uint32
	for _, r := range b.Machine.Retries("q").Describe(state.RetryPlace{}, 9, b.Now) {
		attempts = append(attempts, r.Attempts)
	}
	if !slices.Equal(attempts, []uint32{4, 1, 1}) {
		t.Errorf("the messages have had %v attempts", attempts)
	}
}

func TestWorkStopsBehindAnyNumberOfWaitingMessages(t *testing.T) {
	b := newBroker(t, command.Level)
	b.do(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.Groups, Number: command.GroupsSerial}, {Setting: command.RetryFor, Number: 86_400_000},
	}})
	b.consume(command.LinkOpen{Address: "q"}, 2)
	b.send("q", 1000, append(message.AppendProperties(nil, &message.Properties{GroupID: "acme"}), body(1)...))
	b.settleAs(command.Disposition{Outcome: command.Modified, Failed: true})
	b.do(&command.LinkEnd{Conn: b.conn, Link: b.links})
	b.pass(time.Hour)
	b.wantWhy(map[string]int{"no work has been finished": 0})
	b.send("q", 1, body(1))
	b.pass(stallTime)
	b.wantWhy(map[string]int{"no work has been finished for 5m0s": 1})
}

func TestAdviceSaysWhenTheUpgradeMustBeFinalizedFirst(t *testing.T) {
	for level, want := range map[uint32]int{command.Level8: 2, command.Level9: 0} {
		b := newBroker(t, level)
		b.set("q", command.RedeliveryDelay, 24*time.Hour)
		b.consume(command.LinkOpen{Address: "q"}, 1)
		b.send("q", 2, body(1))
		b.settleAs(command.Disposition{Outcome: command.Modified, Failed: true})
		b.do(&command.LinkEnd{Conn: b.conn, Link: b.links})
		b.pass(time.Hour)
		b.wantWhy(map[string]int{"queue retry": 1, "stall-time": 1, "cluster finalize": want})
	}
}

func TestATopicCountsTheMessagesThatMeetNoSubscription(t *testing.T) {
	b := newBroker(t, command.Level)
	for _, name := range []string{"news.eu", "sales.eu"} {
		b.do(&command.QueueCreate{Name: name, Routing: command.Multicast})
	}
	b.subscribe("sales.*", "export")
	b.send("sales.eu", 1, body(1))
	b.send("news.eu", 2, body(1))
	b.subscribe("news.eu", "archive")
	b.send("news.eu", 1, body(1))
	for name, want := range map[string]uint64{"news.eu": 2, "sales.eu": 0} {
		if q, _ := b.Machine.Watch(name, b.Now); q.NoSubscription != want {
			t.Errorf("%s counts %d, want %d", name, q.NoSubscription, want)
		}
	}
	b.want()
}

func TestAnExpiryIsListedBeforeItDeletesMessages(t *testing.T) {
	b := newBroker(t, command.Level)
	b.set("#", command.SubscriptionExpiry, 4*time.Minute)
	b.subscribe("t", "a")
	b.send("t", 1, body(1))
	b.subscribe("t", "empty")
	b.pass(2 * time.Minute)
	b.want()
	b.Now += time.Minute.Milliseconds() // an idle cluster has no entries
	b.want("expiring t a")
	if left := b.Machine.SubscriptionsOf("t", b.Now)[0].ExpiresIn; left == nil || *left != 60 {
		t.Error("it does not expire in 60 s")
	}
}

func TestASlowWorkerNeedsMoreConsumersAndNoRestart(t *testing.T) {
	b := newBroker(t, command.Level)
	b.consume(command.LinkOpen{Address: "q"}, 1)
	b.send("q", 9, body(1))
	b.pass(time.Minute)
	b.wantWhy(map[string]int{"add more": 1, "unsettled": 1, "no credit": 1, "restart": 0, "conn close": 0})
	b.pass(stallTime)
	b.wantWhy(map[string]int{"add more": 1, "unsettled": 1, "restart": 1, "conn close": 1, "DUPS_OK": 0})
}

func TestWhyNamesLazyAcknowledgement(t *testing.T) {
	for protocol, setting := range lazySettings {
		b := newBroker(t, command.Level)
		opened := b.do(&command.ConnOpen{Local: 2, Principal: "shop", ContainerID: "c2", Protocol: protocol})
		b.conn = opened[0].Detail.(*command.ConnOpened).Conn
		b.consume(command.LinkOpen{Address: "q"}, 9)
		b.send("q", 3, body(1))
		b.pass(time.Hour)
		b.wantWhy(map[string]int{"DUPS_OK": 1, setting: 1, "settle-timeout": 0})
	}
}

func TestAWaitingGroupIsNamedAndNeedsNoMoreWorkers(t *testing.T) {
	b := newBroker(t, command.Level)
	wantWorkable := func(want uint64) {
		t.Helper()
		if q, _ := b.Machine.Watch("q", b.Now); q.Workable != want {
			t.Errorf("%d messages are workable, want %d", q.Workable, want)
		}
	}
	b.do(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.Groups, Number: command.GroupsSerial}, {Setting: command.RetryFor, Number: 3_600_000},
	}})
	b.consume(command.LinkOpen{Address: "q"}, 2)
	b.send("q", 50, append(message.AppendProperties(nil, &message.Properties{GroupID: "acme"}), body(1)...))
	b.pass(time.Minute)
	b.wantWhy(map[string]int{`"acme"`: 1, "add more": 0})
	wantWorkable(1)
	b.settleAs(command.Disposition{Outcome: command.Modified, Failed: true})
	b.wantWhy(map[string]int{"queue retry": 1, "add more": 0, "delivery time": 0})
	wantWorkable(0)
	b.send("q", 7, body(1))
	wantWorkable(7)
	b.do(&command.QueuePause{Name: "q", Paused: true})
	wantWorkable(2)
}

func TestWhyNamesThePrefetchThatHoldsUpGroups(t *testing.T) {
	b := newBroker(t, command.Level)
	b.do(&command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{
		{Setting: command.Groups, Number: command.GroupsSerial},
	}})
	b.consume(command.LinkOpen{Address: "q"}, 100)
	for _, group := range []string{"a", "b", "c"} {
		b.send("q", 1, append(message.AppendProperties(nil, &message.Properties{GroupID: group}), body(1)...))
	}
	b.consume(command.LinkOpen{Address: "q"}, 100)
	b.wantWhy(map[string]int{"lower its prefetch": 0})
	b.pass(5 * time.Second)
	b.wantWhy(map[string]int{"holds 3 messages and their serial groups": 1, "lower its prefetch": 1})
}

func TestAdviceForOneSubscriptionSilencesNoOther(t *testing.T) {
	b := newBroker(t, command.Level)
	b.subscribe("q", "a")
	b.send("q", 1, body(1))
	b.pass(time.Hour)
	b.wantWhy(map[string]int{
		"no consumer is attached": 1, "stall-time": 1, "policy update q::a stall-time": 1, `"topic://q::a" again`: 1,
	})
}
