package peer

import (
	"bufio"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/bubble"
)

func TestBothSidesOfAHandshakeWaitFiveSecondsForASilentPeer(t *testing.T) {
	for side, shake := range map[string]func(*Network, net.Conn) error{
		"dialling": func(n *Network, conn net.Conn) error {
			_, err := n.greet(conn, 2, purposeAsk)
			return err
		},
		"accepting": func(n *Network, conn net.Conn) error {
			_, err := n.admit(conn, bufio.NewReader(conn), 0)
			return err
		},
	} {
		bubble.Test(t, func(t *testing.T) {
			conn, _ := net.Pipe()
			began := time.Now()
			err := shake(New(Config{Identity: Identity{Node: 1}}), conn)
			if waited := time.Since(began); waited != 5*time.Second || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the %s side gave up after %v of simulated time: %v", side, waited, err)
			}
		})
	}
}
