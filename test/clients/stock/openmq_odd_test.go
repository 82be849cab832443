package stock

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Open MQ's client can read AMQP values that its protocol has no type for, and answer to an address that it
// could not name. Java strings that are not Unicode text come back unchanged.
func TestOpenMQClientReadsOddMessages(t *testing.T) {
	t.Parallel()
	messages := []*oncemq.Message{
		{
			ID: uint64(7), ReplyTo: "back/to", Value: map[string]any{"small": uint8(255), "null": nil},
			Properties: map[string]any{"null": nil, "long": strings.Repeat("é", 70_000), "binary": []byte{0xab}},
		},
		{ID: "plain", Value: map[string]any{"nested": []any{}}},
	}
	want := "ID:AMQP_ULONG:7 $$back$2Fto {binary=String:ab, long=String:70000*<e9>} " +
		"{null=null, small=Short:255}\n" +
		"ID:AMQP_NO_PREFIX:plain null {} {bytes=Long:15}\n" +
		"same id: true String:<0><d83d><de00> {halves=String:<de00><0><d83d>} " +
		"{half=Character:<de00>, long=String:70000*<d83d>}\n"
	c, ctx := cluster.Start(t, 1), t.Context()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	amqp, err := oncemq.Dial(ctx, c.URLs(), nil)
	check(err)
	defer func() { check(amqp.Close(context.Background())) }()
	session, err := amqp.OpenSession(ctx, nil)
	check(err)
	odd, err := session.Sender(ctx, "odd")
	check(err)
	replies, err := session.NewReceiver(ctx, "back/to", nil)
	check(err)
	for _, client := range clients.Pick(clients.OpenMQ) {
		for _, m := range messages {
			check(odd.Send(ctx, m))
		}
		got := clients.Run(t, client, "OddMessages", c.Nodes[0].AMQP, fmt.Sprint(len(messages)))
		d, err := replies.Receive(ctx)
		check(err)
		if want := fmt.Sprint(want, d.Message.ID); got != want || d.Message.ReplyTo != "back/to" {
			t.Errorf("%s:\n%s\nwant:\n%s\nreply-to: %s", client, got, want, d.Message.ReplyTo)
		}
	}
}
