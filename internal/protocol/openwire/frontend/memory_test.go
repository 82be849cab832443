package frontend_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/openwire"
	"github.com/oncemq/oncemq/internal/testing/gatewaytest"
	"github.com/oncemq/oncemq/internal/testing/wiretest"
)

// Each message has a small frame, and needs more than the node's whole share for input.
func TestExpandingMessagesTakeTurns(t *testing.T) {
	for name, m := range map[string]openwire.Message{
		"compressed": {
			Kind: openwire.BodyObject, Destination: wiretest.Queue("a"), Content: gatewaytest.Deflated(t), Compressed: true,
		},
		"composite": *wiretest.Bytes(wiretest.Queue("a,b,c,d,e,f,g,h,i,j"), make([]byte, 60<<10)),
	} {
		t.Run(name, func(t *testing.T) {
			driver := clientMode{version: openwire.MaxVersion}.driver()
			b := gatewaytest.NewBroker(t, driver.Adapter)
			b.LimitMemory()
			var sends []func()
			for i := range 3 {
				c, err := driver.Dial(b.Connect(gateway.Anonymous), fmt.Sprint(i))
				if err = errors.Join(err, c.Send("first", "opens the producer")); err != nil {
					t.Fatal(err)
				}
				sends = append(sends, func() {
					client := c.(*suiteClient)
					if err := client.tell(client.session.Stamp(new(m))); err != nil {
						t.Fatal(err)
					}
				})
			}
			b.ExpandInTurns(sends...)
			b.Depth("a", 3)
		})
	}
}
