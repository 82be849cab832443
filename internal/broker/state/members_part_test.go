package state

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestPartsOfALargeCommandArePagedOut(t *testing.T) {
	b := newBroker(t)
	b.noTwin = true
	b.m.store.disk.Source = b.disk
	p := b.connect(1, "p")
	p.receiver(1, "q", 1)
	body := make([]byte, 5*maxResidentParts/2)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	whole := command.Append(nil, &command.Send{Conn: p.id, Request: 1, Address: "q", Message: body})
	for at := 0; at < len(whole); at += command.MaxPartBytes {
		err := b.m.Trim()
		if at == 3*maxResidentParts/2 {
			b.m, err = LoadPaged(testGroup, b.disk.records(testGroup), Paging{Source: b.disk})
		}
		testkit.Must(t, err)
		if resident := len(b.m.members.nodes[1].parts.data); resident >= maxResidentParts {
			t.Fatalf("%d of %d bytes are in memory", resident, at)
		}
		end := min(at+command.MaxPartBytes, len(whole))
		b.do(1, &command.Part{Command: 1, Offset: uint64(at), Last: end == len(whole), Data: whole[at:end]})
	}
	if !bytes.Equal(b.one(command.EffectDeliver).Payload, body) {
		t.Error("the message has changed")
	}
}
