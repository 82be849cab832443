package engine

import (
	"strings"
	"testing"

	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

func TestTagInUseIsFoundInAnyOrderOfTags(t *testing.T) {
	// A minus settles the delivery with that tag. Only the last transfer repeats an unsettled tag.
	for _, steps := range []string{
		"a b c a", "a b c c", "b a c b", "b a c c", "a bb c bb", "a b -a a b", "a b -b b b", "b a -b -a a b a",
		"c a -a b c",
	} {
		t.Run(steps, func(t *testing.T) {
			p, l := attached(t, Config{Server: true}, amqp.RoleSender)
			_ = l.SetCredit(9, false)
			p.frames()
			unsettled := map[string]*Delivery{}
			tags := strings.Fields(steps)
			for i, tag := range tags {
				if settled, ok := strings.CutPrefix(tag, "-"); ok {
					unsettled[settled].Dispose(&amqp.Accepted{}, true)
					continue
				}
				p.xfer(amqp.Transfer{DeliveryID: u(uint32(i)), DeliveryTag: []byte(tag)}, "m")
				if i < len(tags)-1 {
					unsettled[tag] = p.event(Received).Delivery
				}
			}
			p.wantEvents("LinkDetached link closed link amqp:not-allowed remote=false")
		})
	}
}
