package cli

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/admin/diagnose"
	"github.com/oncemq/oncemq/internal/cli/export"
	"github.com/oncemq/oncemq/internal/cli/terminal"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
	"github.com/oncemq/oncemq/internal/message/selector"
)

const aboutMoves = `
Each message moves atomically, even if a node fails. Messages held by consumers are not moved,
and delayed ones stay delayed. A moved message loses its own TTL and bypasses duplicate detection.
The destination's TTL policy, last-value key and limits apply; a full destination is an error.
One that may drop messages to make room needs --yes.`

func msgCommand() *cobra.Command {
	to := func(c *call) error {
		d := destination{c.args[1], c.text("id")}
		if err := c.checkDestination(c.args[0], d); err != nil {
			return err
		}
		if c.byPosition() {
			return c.movePositions(c.args[0], d)
		}
		if c.Flags().Changed("key") { // a whole queue's copies could push the senders' duplicate IDs out
			return fmt.Errorf("%w: --key needs --position", config.ErrUsage)
		}
		return c.move(c.args[0], func(*adminapi.Message) destination { return d })
	}
	mover := func(use, about string) *cobra.Command {
		c := withPositions(destructive(withSelection(onCluster(use, about, to), 0)))
		c.Flags().String("id", "", "the `ID` of a subscription of the topic TO, from \"sub ls -o wide\"")
		return c
	}
	copier := mover("copy QUEUE TO", "Copy messages to another queue, or to the subscription TOPIC::NAME")
	copier.Flags().String("key", "", "copy each --position once for this `KEY`, so that the command can be repeated")
	count := withSelection(onCluster("count QUEUE", "Count messages", countMessages), 0)
	count.Flags().String("by", "", "count per value of this application `PROPERTY`")
	c := noun("msg", "Send, inspect, move and remove messages", sendCommand(), count, browseCommand(),
		onCluster("get QUEUE POSITION", "Show one message in full", getMessage),
		withSelection(onCluster("recv QUEUE", "Consume waiting messages and print their bodies\nEach message is removed "+
			"before it is printed. Use this for experiments; programs should use AMQP.", receive), 1),
		mover("move QUEUE TO", "Move messages to another queue, or to the subscription TOPIC::NAME"+aboutMoves),
		copier,
		withPositions(destructive(withSelection(onCluster("rm QUEUE", "Remove messages by position or selector",
			removeSelected), 0))))
	c.AddCommand(exportCommands()...)
	c.AddCommand(replayCommands()...)
	return c
}

func removeSelected(c *call) error {
	if c.byPosition() {
		return c.movePositions(c.args[0], destination{})
	}
	if strings.TrimSpace(c.text("selector")) == "" && c.number("limit") == 0 {
		return fmt.Errorf("%w: select messages with --position, --selector or --limit; oncemq queue purge removes all",
			config.ErrUsage)
	}
	if c.guardsLoss() {
		return c.removeAfterQuestion(c.args[0])
	}
	return c.move(c.args[0], nil)
}

// withSelection adds the flags of call.scan to a command.
func withSelection(c *cobra.Command, limit uint) *cobra.Command {
	c.Flags().StringP("selector", "s", "", "only messages that match this JMS `SELECTOR`, such as \"region = 'EU'\"")
	c.Flags().Uint("limit", limit, "at most `N` messages; 0 means all")
	return c
}

// errEnough ends a scan.
var errEnough = errors.New("enough")

// scan calls each for the messages that b and --selector select, until each has taken --limit of them. It calls
// flush, which may be nil, after each slice.
func (c *call) scan(
	b adminapi.Browse, each func(*adminapi.Message) (taken bool, err error), flush func(adminapi.Slice) error,
) error {
	b.Selector = cmp.Or(b.Selector, c.text("selector"))
	warned, matched := false, false
	for left := cmp.Or(c.number("limit"), math.MaxUint64); left > 0; {
		slice, err := c.api.Browse(c.Context(), b, func(m *adminapi.Message) error {
			matched = true
			if left == 0 {
				return nil
			}
			taken, err := each(m)
			if errors.Is(err, errEnough) {
				left, err = 0, nil
			} else if taken {
				left--
			}
			return err
		})
		if slice.Hidden && !warned {
			warned = true
			c.PrintErrln("warning:", hiddenRecords(b.Queue))
		}
		if err == nil && flush != nil {
			err = flush(slice)
		}
		b.Incarnation, b.After = slice.Incarnation, slice.Next
		if err == nil && !slice.More && !matched {
			c.hintAtSelector(b.Selector)
		}
		if err != nil || !slice.More {
			return err
		}
	}
	return nil
}

// hintAtSelector names a likely slip in a selector that has matched nothing.
func (c *call) hintAtSelector(text string) {
	if hint := selector.Hint(text); hint != "" {
		c.PrintErrln("hint: no message matches;", quoteIfUnsafe(hint))
	}
}

func getMessage(c *call) error {
	position, err := parsePosition(c.args[1])
	if err != nil {
		return err
	}
	var line json.RawMessage
	err = c.withMessageAt(c.args[0], position, func(m *adminapi.Message) (err error) {
		line, err = export.LineWithArrival(c.args[0], m)
		return err
	})
	if err != nil {
		return err
	}
	return show(c.Command, line, func(out io.Writer) error { return writeYAML(out, line) })
}

func countMessages(c *call) error {
	by, counts := c.text("by"), map[string]int{}
	err := c.scan(adminapi.Browse{Queue: c.args[0], NoBodies: by == ""}, func(m *adminapi.Message) (bool, error) {
		value := ""
		if v := diagnose.Parse(m).Properties[by]; v != nil {
			value = fmt.Sprint(v)
		}
		counts[value]++
		return true, nil
	}, nil)
	if err != nil {
		return err
	}
	if by == "" {
		return c.printResult(object{"messages": counts[""]}, "%d", counts[""])
	}
	type tally struct {
		Messages int    `json:"messages"`
		Value    string `json:"value"`
	}
	var rows []tally
	for _, value := range slices.Sorted(maps.Keys(counts)) {
		rows = append(rows, tally{Messages: counts[value], Value: value})
	}
	f := adminapi.FieldsOf[tally]()
	return c.table("counts", rows, columnsOf(&f.Value, &f.Messages))
}

func receive(c *call) error {
	if _, err := c.peek(adminapi.KindQueue, c.args[0]); err != nil {
		return err
	}
	b := adminapi.Browse{Queue: c.args[0]}
	first, err := c.api.Browse(c.Context(), adminapi.Browse{Queue: b.Queue, NoBodies: true},
		func(*adminapi.Message) error { return nil })
	if err != nil {
		return err
	}
	b.Incarnation = first.Incarnation
	none := fmt.Errorf("no message is waiting in %s", b.Queue)
	err = c.scan(b, func(m *adminapi.Message) (bool, error) {
		line, err := export.LineAsSent(b.Queue, m)
		if err != nil || m.Held || m.Delayed || m.GroupLocked {
			return false, err
		}
		removed, err := c.moveOnce(b.Queue, adminapi.Move{Incarnation: b.Incarnation, Positions: []uint64{m.Position}})
		if removed.Messages == 0 {
			return false, err // without an error, a consumer took it first
		}
		body := cmp.Or(diagnose.BodyText(diagnose.Parse(m)), string(line))
		none = nil
		if terminal.Is(c.OutOrStdout()) {
			body = quoteIfUnsafe(body)
		} else {
			c.SetOut(terminal.Raw(c.OutOrStdout())) // a file or a program gets the body byte for byte
		}
		return true, c.printResult(json.RawMessage(line), "%s", body)
	}, nil)
	return cmp.Or(err, none)
}

func sendCommand() *cobra.Command {
	var m oncemq.Message
	var properties []string
	c := onCluster("send ADDRESS [TEXT]", "Send TEXT, or standard input, to an existing queue or topic",
		func(c *call) (err error) {
			m.ID = cmp.Or(c.text("id"), "ID:"+rand.Text())
			m.CreatedAt = time.Now()
			if id := c.text("correlation-id"); id != "" {
				m.CorrelationID = id
			}
			if priority := c.number("priority"); priority > diagnose.MaxPriority {
				return config.Fault("priority", c.text("priority"), "out of range", fmt.Sprint("0 to ", diagnose.MaxPriority))
			} else if c.Flags().Changed("priority") {
				m.Priority, m.HasPriority = uint8(priority), true
			}
			m.Properties = object{}
			for _, p := range properties {
				name, text, ok := strings.Cut(p, "=")
				if !ok {
					return config.Fault("property", p, "no value", "NAME=VALUE")
				}
				m.Properties[name] = diagnose.PropertyValue(text)
			}
			if len(c.args) > 1 {
				m.Value = c.args[1]
			} else if m.Data, err = input.Bytes(c.InOrStdin(), input.MaxSendBody); err != nil {
				return fmt.Errorf("standard input: %w; a client or oncemq msg import can send more", err)
			} else if c.is("text") {
				m.Value, m.Data = string(m.Data), nil
				if !utf8.ValidString(m.Value.(string)) {
					return fmt.Errorf("%w: standard input is not UTF-8; leave out --text to send bytes", config.ErrUsage)
				}
			}
			done, err := c.send(c.args[0], &m)
			if err != nil {
				return err
			}
			if done.DeadLetter != "" {
				return c.printResult(object{"id": m.ID, "duplicate": false, "dead_letter": done.DeadLetter},
					"%s is a dead letter, because its duplicate ID was used with another body", quoteIfUnsafe(fmt.Sprint(m.ID)))
			}
			return c.printResult(object{"id": m.ID, "duplicate": done.Existed}, "%s %s", quoteIfUnsafe(fmt.Sprint(m.ID)),
				map[bool]string{false: "was accepted", true: "is a duplicate, and wasn't stored again"}[done.Existed])
		})
	c.Flags().String("id", "", "message `ID` (default: random)")
	c.Flags().Bool("text", false, "send standard input as a text message, like TEXT, and not as bytes")
	c.Flags().StringArrayVarP(&properties, "property", "p", nil,
		"application property as `NAME=VALUE`, where VALUE is a string or an integer; may be repeated")
	c.Flags().StringVar(&m.DuplicateID, "duplicate-id", "",
		"duplicate `ID`; the message is stored once, however often it is sent")
	c.Flags().String("correlation-id", "", "correlation `ID`, such as that of the request which this answers")
	c.Flags().StringVar(&m.GroupID, "group", "", "group `ID`, such as a customer's; a group's messages keep their order")
	c.Flags().StringVar(&m.ReplyTo, "reply-to", "", "the `ADDRESS` for replies")
	c.Flags().Uint("priority", 4, "priority `N`, from 0 to 9; a queue delivers higher ones first")
	c.Flags().DurationVar(&m.TTL, "ttl", 0, "`TIME` after which the message expires")
	c.Flags().DurationVar(&m.DeliveryDelay, "delay", 0, "`TIME` to wait before delivering the message")
	return c
}

func (c *call) send(address string, m *oncemq.Message) (done adminapi.Done, err error) {
	encoded, err := m.MarshalBinary()
	if err == nil {
		done, err = ask(c, adminapi.SendMessage(address, adminapi.Send{Encoded: encoded}))
	}
	return done, err
}
