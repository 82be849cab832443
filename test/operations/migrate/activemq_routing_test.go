package migrate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/clients"
)

// virtualDestinations has every mode of a composite, a chain of them, a wildcard source, two on one source, and
// virtual topics with the usual and other names.
func virtualDestinations() string {
	text := `<virtualTopic name="VirtualTopic.>"/><virtualTopic name="news.*" prefix="For.*." postfix=".in"/>`
	add := func(element, name, mode, targets string) {
		text += fmt.Sprintf(`<%s name=%q %s><forwardTo>%s</forwardTo></%[1]s>`, element, name, mode, targets)
	}
	modes := []string{"", `forwardOnly="false"`, `sendWhenNotMatched="true"`, `forwardOnly="false" sendWhenNotMatched="1"`}
	for i, mode := range modes {
		for _, element := range []string{"compositeQueue", "compositeTopic"} {
			name := fmt.Sprint(element, i)
			add(element, name, mode, fmt.Sprintf(`<filteredDestination selector="n > 0" queue="%s.some"/>`+
				`<filteredDestination selector="n = 2 OR missing &lt;> 1" queue="%[1]s.few"/>`, name))
		}
	}
	add("compositeQueue", "first", "", `<queue physicalName="second"/><topic physicalName="VirtualTopic.x"/>`)
	add("compositeQueue", "second", "", `<queue physicalName="third"/>`)
	add("compositeTopic", "VirtualTopic.*", "", `<queue physicalName="audit"/>`)
	declared := ""
	for _, name := range []string{
		"Consumer.a.VirtualTopic.x", "Consumer.b.VirtualTopic.x", "Consumer.a.VirtualTopic.y.z", "For.a.news.eu.in",
		"For.a.news.eu", "For.a.news.eu.west.in",
	} {
		declared += `<queue physicalName="` + name + `"/>`
	}
	return classicBroker(nest(declared, "destinations") +
		nest(text, "destinationInterceptors", "virtualDestinationInterceptor", "virtualDestinations"))
}

func TestMigratedRoutesDeliverWhatActiveMQDelivers(t *testing.T) {
	needsOldBroker(t)
	t.Parallel()
	text := virtualDestinations()
	result := migrateClassic(t, text)
	names := []string{"topic://news.eu.west"}
	for _, name := range result.Definitions.Topics {
		names = append(names, "topic://"+name)
	}
	names = append(names, result.Definitions.Queues...)
	want := askClassic[[]string](t, clients.Start(t, clients.ClassicJars, "ClassicSettings"), "routes", text, names)
	// Classic drops what no selector takes.
	want["queue://compositeQueue0"] = append(want["queue://compositeQueue0"], "compositeQueue0/0")

	c, ctx := startMigrated(t, result), t.Context()
	session, err := c.Dial(c.URLs(), nil).OpenSession(ctx, nil)
	c.Check(err)
	for _, name := range names {
		sender, err := session.Sender(ctx, name)
		c.Check(err)
		for n := range 3 {
			subject := fmt.Sprintf("%s/%d", strings.TrimPrefix(name, "topic://"), n)
			c.Check(sender.Send(ctx, &oncemq.Message{Subject: subject, Properties: map[string]any{"n": n}}))
		}
	}
	for _, queue := range result.Definitions.Queues {
		receiver, err := session.NewReceiver(ctx, queue, nil)
		c.Check(err)
		var got []string
		for {
			d, err := receiver.ReceiveNoWait(ctx)
			if errors.Is(err, oncemq.ErrNoMessage) {
				break
			}
			c.Check(err)
			got = append(got, d.Message.Subject)
		}
		if !slices.Equal(got, want["queue://"+queue]) {
			t.Errorf("%s has %q, and had %q", queue, got, want["queue://"+queue])
		}
	}
}
