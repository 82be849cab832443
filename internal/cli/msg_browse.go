package cli

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/broker/command"
)

func messageColumns() columns {
	f := adminapi.FieldsOf[adminapi.MessageSummary]()
	return columnsOf(&f.Position, &f.ID, &f.Count, &f.Held, &f.Properties, &f.Body, &f.Arrived).
		andWide(&f.Delayed, &f.Bytes, &f.Reason, &f.From)
}

// recordColumns are those of a history, in which a message arrives when it leaves its queue.
func recordColumns() columns {
	f := adminapi.FieldsOf[adminapi.MessageSummary]()
	return columnsOf(&f.Position, &f.ID, &f.Reason, &f.Description, &f.Properties, &f.Body, &f.Arrived).
		andWide(&f.Bytes, &f.From)
}

func browseCommand() *cobra.Command {
	c := withSelection(onCluster("browse QUEUE", `List messages without consuming them
QUEUE may also be a topic, the subscription TOPIC::NAME, or the history $history.NAME.
A TIME is written as for "msg replay".`, browseMessages), 20)
	c.Flags().String("since", "", "in a history, only messages that left at or after `TIME`")
	c.Flags().String("until", "", "in a history, only messages that left before `TIME`")
	c.Flags().String("text", "", aboutText+"; the newest come first, and --since and --until work in any queue")
	c.Flags().Bool("newest-first", false, "list a history from its end")
	c.Flags().String("id", "", "the `ID` of a subscription of the topic, from \"sub ls -o wide\"")
	return c
}

func browseMessages(c *call) error {
	if c.Flags().Changed("text") {
		return browseText(c)
	}
	since, sinceErr := c.timeOrAge("since")
	until, untilErr := c.timeOrAge("until")
	if err := cmp.Or(sinceErr, untilErr); err != nil {
		return err
	}
	b := adminapi.Browse{Queue: c.args[0], Narrow: adminapi.Narrowing{
		Since: since, Until: until, NewestFirst: c.is("newest-first"), Subscription: c.text("id"),
	}}
	if topic, name, ok := cutSubscription(b.Queue); ok && !command.IsTemporary(b.Queue) {
		f := adminapi.FieldsOf[adminapi.Subscription]()
		s, err := findOne(c, "subscription "+name, adminapi.ListSubscriptions(),
			adminapi.Is(&f.Topic, topic), adminapi.Is(&f.Name, name), ifGiven(&f.ID, c.text("id")))
		if err != nil {
			return err
		}
		b.Queue, b.Narrow.Subscription = topic, s.ID
	}
	return c.browse(b, messageColumns())
}

// cutSubscription splits TOPIC::NAME, which may be spelled as in a client, with topic://. ok is false for other text,
// which is returned unchanged.
func cutSubscription(address string) (topic, name string, ok bool) {
	topic, name, ok = strings.Cut(address, "::")
	if ok {
		topic = strings.TrimPrefix(topic, "topic://")
	}
	return topic, name, ok
}

func (c *call) browse(b adminapi.Browse, columns columns) error {
	if _, isHistory := command.CutHistory(b.Queue); isHistory {
		columns = recordColumns()
	}
	var rows []adminapi.MessageSummary
	if err := c.scan(b, func(m *adminapi.Message) (bool, error) {
		rows = append(rows, diagnose.Summarize(b.Queue, m))
		return true, nil
	}, nil); err != nil {
		return err
	}
	return c.table("messages", rows, columns)
}
