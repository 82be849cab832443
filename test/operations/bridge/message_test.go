package bridge

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

func TestMessagesBehindAFullTargetExpireAndCanBePurged(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"hold", "refuse"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, 1, "out", "in")
			s.fill("in", 0, 5, 8)
			s.cli("policy set in max-messages=1 when-full=" + mode)
			s.cli("policy set out expiry-address=expired")
			s.cli("bridge add b --from out --to in")
			s.fill("out", 100, 110, 8)
			s.fill("out", 200, 210, 8, func(_ int, m *oncemq.Message) { m.TTL = 500 * time.Millisecond })
			s.await("b", "blocked", "full")
			s.awaitDepth("expired", 10)
			testkit.Await(t, "a purge comes between two attempts", func() bool {
				s.cli("queue purge --yes out")
				return s.depth("out") == 0
			})
			s.cli("policy rm --yes in")
			s.await("b", "running", "")
			s.fill("out", 5, 50, 8)
			s.takeInOrder("in", 0, 50)
		})
	}
}

func TestMessagesFromArtemisKeepTheirBodiesAndTimes(t *testing.T) {
	t.Parallel()
	const size = 300_000
	other, here := startArtemis(t, "out"), startSite(t, 1, "in")
	here.cli("bridge add b --to in --from amqp://"+other.addr+"/out", other.login()...)
	for _, compressed := range []bool{true, false} { // only the second is a large message in Artemis
		other.run(strings.Fields(fmt.Sprintf("%s/a/bin/artemis producer --url tcp://%s?compressLargeMessage=%t "+
			"--user %s --password %s --destination queue://out --message-count 1 --message-size %d",
			other.dir, other.addr, compressed, other.user, other.password, size))...)
		if got := len(here.take("in", 1)[0].Data); got != size {
			t.Errorf("compressed %t: %d bytes have arrived", compressed, got)
		}
	}

	here.fill("in", 0, 1, 8)
	here.cli("policy set in max-messages=1 when-full=refuse")
	must(other.fill("out", 100, 110, func(_ int, m *amqp.Message) { m.Header.TTL = time.Second }))
	must(other.fill("out", 1, 2))
	here.await("b", "blocked", "full")
	here.send("clock", &oncemq.Message{DeliveryDelay: 2 * time.Second})
	here.take("clock", 1) // the TTLs have ended
	here.cli("policy rm --yes in")
	here.takeInOrder("in", 0, 2)
}
