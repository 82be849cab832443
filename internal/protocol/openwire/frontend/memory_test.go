package frontend_test

import (
	"bytes"
	"compress/zlib"
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/gateway/gatewaytest"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/protocol/openwire/wiretest"
)

// Each message has a small frame, and needs more than the node's whole share for input.
func TestExpandingMessagesTakeTurns(t *testing.T) {
	var deflated bytes.Buffer
	w := zlib.NewWriter(&deflated)
	_, err := w.Write(make([]byte, 600<<10))
	if err = errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]openwire.Message{
		"compressed": {
			Kind: openwire.BodyObject, Destination: wiretest.Queue("a"), Content: deflated.Bytes(), Compressed: true,
		},
		"composite": *wiretest.Bytes(wiretest.Queue("a,b,c,d,e,f,g,h,i,j"), make([]byte, 60<<10)),
	} {
		t.Run(name, func(t *testing.T) {
			driver := clientMode{version: openwire.MaxVersion}.driver()
			b := gatewaytest.NewBroker(t, driver.Adapter)
			b.LimitMemory()
			var clients []*suiteClient
			for i := range 3 {
				c, err := driver.Dial(b.Connect(gateway.Anonymous), fmt.Sprint(i))
				if err = errors.Join(err, c.Send("first", "opens the producer")); err != nil {
					t.Fatal(err)
				}
				clients = append(clients, c.(*suiteClient))
			}
			b.Stall(true)
			for i, c := range clients {
				before := b.Records()
				if err := c.tell(c.session.Stamp(new(m))); err != nil {
					t.Fatal(err)
				}
				if proposed := b.Records() > before; proposed != (i == 0) {
					t.Errorf("client %d has proposed its message: %t", i, proposed)
				}
			}
			b.Stall(false)
			b.Depth("a", 3)
		})
	}
}
