package protocol

import (
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// Who subscribes to a name with wildcards gets what is sent to the topics that match, in the order of its coming, also to those that are made later. Nobody sends to such a name,
// nor reads it as a queue.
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
