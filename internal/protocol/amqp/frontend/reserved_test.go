package frontend

import (
	"slices"
	"testing"

	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/message/forward"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

func TestRelayCannotSendARowOfAnotherCluster(t *testing.T) {
	r := newRig(t)
	p := r.open("a")
	s := p.sender(p.begin(), "q")
	send := func(mark []byte, login string) *engine.Delivery {
		notes := message.Map{{Key: message.Symbol(forward.Reserved), Value: message.List{login, "shop@mq1:5671"}}}
		payload := slices.Concat(mark, message.AppendMessageAnnotations(nil, notes), text("x"))
		d := p.send(s, engine.Transfer{Payload: [][]byte{payload}})
		r.pump()
		return d
	}
	for _, login := range []string{"shop@0def", "shop@1" + rigCluster, "shop@" + rigCluster + "@0def", ""} {
		_ = wantRejected(t, send(forward.OutboxSection(), login), amqp.ErrCondNotAllowed)
	}
	wantState[*amqp.Accepted](t, send(forward.OutboxSection(), "shop@"+rigCluster), true)
	wantState[*amqp.Accepted](t, send(nil, "shop@0def"), true) // as a bridge or a consumer sends it on
	r.wantDepth("q", "2/0")
}
