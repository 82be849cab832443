package features

import (
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// newest has the newest client of each family.
var newest = []string{
	clients.NewestOpenMQ, clients.NewestHornetQ, clients.NewestArtemis, clients.NewestActiveMQ, clients.Qpid,
}

func sharesSubscriptions(client string) bool {
	return client != "imq-4.5.2" && !slices.Contains(clients.ActiveMQ, client)
}

func TestJMSFeatures(t *testing.T) {
	t.Parallel()
	b := startBroker(t, 1)
	eachClient(t, b, append(subjects(), clients.WithoutGreeting()...), func(t *testing.T, _ scope, client string) {
		for _, group := range []string{"Message", "Queue", "Acknowledge", "Topic", "Temporary"} {
			runGroup(t, b, client, group+"Features")
		}
	})
}

// runGroup runs each case of a Java class in a scope of its own.
func runGroup(t *testing.T, b *cluster.Cluster, client, class string) {
	for _, name := range casesOf(t, client, class) {
		t.Run(name, func(t *testing.T) {
			s := newScope(t, b)
			if strings.HasPrefix(name, "poison") {
				cli(t, b, "policy", "set", s.queue(), "max-failures=10")
			}
			s.run(client, class+"."+name)
			if strings.HasPrefix(name, "browser") && b.Nodes[0].CountInLog("audit.browsed user=app address="+s.queue()) == 0 {
				t.Error("the browser was not audited")
			}
		})
	}
}

func casesOf(t *testing.T, client, class string) []string {
	names := strings.Fields(startCase(t, client, class).passed())
	if len(names) == 0 {
		t.Errorf("%s has no cases", class)
	}
	return names
}

func TestBatchJobsFit(t *testing.T) {
	t.Parallel()
	eachClient(t, startBroker(t, 1), oneOr(newest), func(_ *testing.T, s scope, client string) {
		if !testkit.Long() {
			s.run(client, "BatchFeatures.takeAllInOneTransaction", "count=11000")
			return
		}
		s.run(client, "BatchFeatures.takeAllInOneTransaction", "count=50000")
		past := "count=20000"
		if client == clients.NewestActiveMQ {
			past = "count=9000" // it acknowledges only at the commit, and may hold 110,000 messages until then
		}
		s.run(client, "BatchFeatures.getNothingTwicePastTheLimit", past)
	})
}

// partnersOf returns the other clients that a client is paired with. In a nightly run, at least one of a pair is its
// family's newest. Otherwise the clients form a ring, so that each is once the first and once the second.
func partnersOf(first string) []string {
	all := allClients()
	if !testkit.Nightly() {
		return []string{all[(slices.Index(all, first)+1)%len(all)]}
	}
	return slices.DeleteFunc(all, func(second string) bool {
		return second == first || !slices.Contains(newest, first) && !slices.Contains(newest, second)
	})
}

// eachPair runs a subtest for each client with each of its partners.
func eachPair(t *testing.T, test func(s scope, first, second string)) {
	t.Parallel()
	b := startBroker(t, 1)
	eachClient(t, b, allClients(), func(t *testing.T, _ scope, first string) {
		for _, second := range partnersOf(first) {
			t.Run(second, func(t *testing.T) { test(newScope(t, b), first, second) })
		}
	})
}

func TestMessagesCrossProtocols(t *testing.T) {
	eachPair(t, func(s scope, sender, receiver string) {
		s.run(sender, "CrossingFeatures.send")
		s.run(receiver, "CrossingFeatures.receive")
		s.run(sender, "CrossingFeatures.sendCompressed")
		s.run(receiver, "CrossingFeatures.receiveCompressed")
	})
}

func TestRepliesAndClientIDsCrossProtocols(t *testing.T) {
	eachPair(t, func(s scope, requester, service string) {
		waiting := s.start(requester, "CrossingFeatures.request").paused()
		s.run(service, "CrossingFeatures.findClientIdInUse")
		s.run(service, "CrossingFeatures.reply")
		waiting.resume().passed()
	})
}

func TestDurableSubscriptionsCrossProtocols(t *testing.T) {
	eachPair(t, func(s scope, before, after string) {
		s.run(before, "CrossingFeatures.subscribe")
		s.run(after, "CrossingFeatures.takeSubscriptionOver")
		if sharesSubscriptions(before) && sharesSubscriptions(after) {
			s.run(before, "CrossingFeatures.subscribeShared")
			s.run(after, "CrossingFeatures.takeSharedSubscriptionsOver")
		}
	})
}

func TestTemporaryDestinationsAndClientIDSurviveFailover(t *testing.T) {
	t.Parallel()
	b := startBroker(t, 3)
	doomed, survivor := b.Nodes[0], b.Nodes[2]
	var scopes []scope
	var cases []*javaCase
	for _, client := range vendors() {
		s := newScope(t, b)
		scopes = append(scopes, s)
		cases = append(cases, s.start(client, "FailoverFeatures.keepNames", "survivor="+survivor.AMQP).paused())
	}
	doomed.Kill()
	for _, c := range cases {
		c.resume().paused()
	}
	for i, s := range scopes {
		waitFor(t, cases[i].name+" has its five consumers again", func() bool {
			c := connectionOf(t, b, s.clientID())
			return c.Node != uint64(doomed.ID) && c.Consumers == 5
		})
		cases[i].resume().passed()
	}
}
