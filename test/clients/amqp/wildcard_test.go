package amqp

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// A wildcard subscriber gets the messages of all matching topics in arrival order, including topics that are
// created later. A wildcard address cannot be sent to, or read as a queue.
func TestWildcards(t *testing.T) {
	q := queueName(t)
	p := open(t)
	s := p.begin()
	one, all := s.receiver(q+".*", onTopic()), s.receiver(q+".#")
	for _, m := range [][2]string{{".eu", "1"}, {".us.ny", "2"}, {"", "3"}, {".us", "4"}} {
		publish(t, q+m[0], m[1])
	}
	publish(t, q+"s", "not this")
	one.wantTexts("1", "4")
	all.wantTexts("1", "2", "3", "4")
	s.refused(senderAttach(q+".*"), amqp.ErrCondNotAllowed)
	s.refused(receiverAttach("queue://"+q+".*"), amqp.ErrCondNotAllowed)
	p.close()
}
