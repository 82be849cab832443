package bridge

import (
	"cmp"
	"fmt"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// maxLeft limits the messages that a run leaves at its source. The next one stops it.
const maxLeft = 1000

// sourceDropsRejected reports whether rejecting a message may lose it. ActiveMQ Classic drops one that is not
// persistent or has been a dead letter before, and RabbitMQ drops any unless the queue has a dead-letter exchange.
// Artemis needs a dead-letter address. AMQP lets any other broker drop it.
func (p *pump) sourceDropsRejected() bool {
	source, m := &p.r.peers[Source], p.r.management
	switch {
	case source.isClassic():
		return true
	case source.oncemq, source.isRabbit() && m != nil && !m.latest.dropsRejected:
		return false
	}
	return !p.attempt.keepsRejected
}

// leftBehind describes the messages that cannot cross, and that a run keeps unsettled at a source that drops rejected
// ones. A released one would come again at once.
type leftBehind struct {
	count int
	first *amqp.Error
}

// add leaves a message in its queue, and reports false at the limit.
func (l *leftBehind) add(x *item) bool {
	if l.count == maxLeft {
		return false
	}
	l.count++
	l.first = cmp.Or(l.first, x.dead)
	x.delivery.Abandon()
	return true
}

func (l *leftBehind) err() error {
	return fmt.Errorf("source: %d of its messages cannot cross, and stay there: pause the bridge, move them with "+
		"another program, and resume it. The first: %s", l.count, l.first.Description)
}
