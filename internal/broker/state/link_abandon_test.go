package state

import (
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
)

func TestOnlyItsOwnProcessAbandonsAWaitingLink(t *testing.T) { abandonedLinkScenario(newBroker(t)) }

func abandonedLinkScenario(b *testBroker) {
	p, id := goClient(b, 1, 1)
	p.send("q", "a")
	abandon := func(by *peer, name string) {
		by.do(1, &command.LinkAbandon{Conn: by.id, Session: id, Name: name})
	}
	abandon(p, "in") // it is attached
	p.do(1, &command.ConnEnd{Conn: p.id, Cause: command.EndSilent})
	other := b.connect(1, "other")
	other.receiver(1, "q", 10)
	abandon(other, "in")
	abandon(b.connectAs(1, &command.ConnOpen{Principal: "bob", ContainerID: "app", Nonce: [16]byte{1}}), "in")
	p = b.connectGo(1, "app", 1, 2)
	abandon(p, "another link")
	b.wantDelivered()
	abandon(p, "in")
	b.wantDelivered("a/0+")
}
