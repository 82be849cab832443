package frontend

import (
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

// This file reads RabbitMQ's queue arguments: the headers with which SUBSCRIBE and SEND describe a queue to create.

// disposalOf reads the headers auto-delete and x-expires. With a refusal, it returns the zero value.
func disposalOf(f *stomp.Frame) (command.Disposal, *gateway.Refusal) {
	d := command.Disposal{WithLastConsumer: f.Is("auto-delete")}
	if text := f.Get("auto-delete"); text != "" && !d.WithLastConsumer && !outlivesConsumers(f) {
		return command.Disposal{}, refusal(command.CondInvalid, "auto-delete is %.40q, not true or false", text)
	}
	if text := f.Get("x-expires"); text != "" {
		ms, err := stomp.Header{Value: text}.Number(command.MaxUnusedMillis)
		if err != nil || ms == 0 {
			return command.Disposal{}, refusal(command.CondInvalid,
				"x-expires is %.40q, not a whole number of ms from 1 to %d", text, int64(command.MaxUnusedMillis))
		}
		d.UnusedMillis = uint64(ms)
	}
	return d, nil
}

func outlivesConsumers(f *stomp.Frame) bool { return strings.EqualFold(f.Get("auto-delete"), "false") }

// sendArguments returns the disposal that a SEND asks for. Its headers are also properties of the message, to which an
// application may give a meaning of its own, so a bad value is only logged.
func (c *conn) sendArguments(f *stomp.Frame, to destination) command.Disposal {
	// The headers of a forwarded MESSAGE were meant for its first queue.
	forwarded := f.Get("message-id", "subscription", "JMSXDeliveryCount") != ""
	if to.routing != command.Anycast || forwarded {
		return command.Disposal{}
	}
	d, no := disposalOf(f)
	if no != nil {
		c.gw.LogRefusal("a header of SEND has no effect on its queue: " + no.Description)
	}
	c.logIgnoredArguments(f)
	return d
}

// logIgnoredArguments tells the operator of the arguments that have no effect. An ERROR would stop programs that work
// well once a policy does the same.
func (c *conn) logIgnoredArguments(f *stomp.Frame) {
	var ignored []string
	for _, h := range f.Headers {
		if advice := adviceOn(h.Name); advice != "" && !strings.EqualFold(h.Value, "false") {
			ignored = append(ignored, h.Name+" ("+advice+")")
		}
	}
	c.logIgnored(f.Command, ignored)
}

func (c *conn) logIgnored(frame string, headers []string) {
	if len(headers) > 0 {
		c.gw.LogRefusal("these headers of " + frame + " have no effect on its queue: " + strings.Join(headers, ", "))
	}
}

// adviceOn returns what replaces an argument that has no effect, or "" for any other header.
func adviceOn(header string) string {
	switch header {
	case "x-message-ttl", "x-max-age":
		return "set the policy max-ttl"
	case "x-max-length", "x-max-length-bytes", "x-overflow":
		return "set the policies max-messages, max-bytes and when-full"
	case "x-dead-letter-exchange", "x-dead-letter-routing-key":
		return "set the policies dead-letter-address and expiry-address"
	case "x-delivery-limit":
		return "set the policy max-failures"
	case "exclusive":
		return "use /temp-queue/NAME"
	case "x-stream-offset", "x-stream-filter":
		return "there are no streams, and a consumer removes what it reads"
	}
	return ""
}
