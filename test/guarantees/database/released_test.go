package database

import (
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

const (
	// withoutPlaces is the last release whose inboxes knew a message by its ID alone.
	withoutPlaces = "78410a60"
	// withPlaces is the first release whose inboxes also store where a message came from.
	withPlaces = "55c2d196"
	// withoutBodies is the last release whose inboxes stored no hash of a body.
	withoutBodies = "b4ad783e"
)

// The released code creates the table. It and today's code then take turns, in the same language and across the two.
func TestReleasedWorkersShareAnInboxWithNewOnes(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	b, current := newBrokerFor(t, time.Hour), newDrivers(t, "")
	kinds := [][2]way{
		{{"psycopg2", "postgres"}, {"pgx", "postgres"}},
		{{"pymysql", "mariadb"}, {"mysql", "mariadb"}},
		{{"sqlite3", "sqlite"}, {"sqlite", "sqlite"}},
	}
	for _, commit := range []string{withoutPlaces, withPlaces, withoutBodies} {
		released := newDrivers(t, commit)
		for _, ways := range kinds {
			for _, old := range ways {
				needs(t, old)
				s := newBareSite(t, old.database)
				for _, now := range ways {
					t.Run(commit+"/"+old.String()+"+"+now.String(), func(t *testing.T) {
						shareAnInbox(t, b, s, [2]version{{released, old}, {current, now}})
					})
				}
			}
		}
	}
}

func shareAnInbox(t *testing.T, b *broker, s *site, versions [2]version) {
	plays := []func(*cell, [2]version){takeTurns, takeTurnsOnAWildcard, workSideBySide}
	if old := versions[0]; old.commit != withoutPlaces || !old.way.isGo() { // that inbox takes a commit for finished work
		plays = append(plays, keepUnfinishedWork)
	}
	for _, play := range plays {
		c := newCell(t, b, s, nil, versions[0].way)
		play(c, versions)
		c.finish()
	}
}

// version is the released code or today's, in one way.
type version struct {
	drivers
	way way
}

func (v version) start(c *cell, from, subscription string) {
	c.driver = v.of(v.way)
	c.way = v.way
	c.start(from, subscription)
}

// handOver lets each version book a payment and end before the acknowledgement. The other gets the message again.
// A row without a place does not say for which subscription it was, so there its message is a dead letter.
func handOver(c *cell, versions [2]version, from, subscription string) {
	for i, v := range versions {
		c.stop()
		v.start(c, from, subscription)
		m := c.owe(attempt{"book", "then", "hand-over"})
		m.To = strings.Replace(from, "#", "placed", 1)
		c.send(m.To, m)
		c.await("the payment is booked", func() bool { return c.bookings()[len(c.owed)] > 0 })
		c.stop()
		versions[1-i].start(c, from, subscription)
		if subscription != "" && versions[0].commit == withoutPlaces {
			c.deadLetters = 1
		}
		c.finish()
	}
	versions[1].start(c, from, subscription)
}

func takeTurns(c *cell, versions [2]version) { handOver(c, versions, c.name, "") }

// A first delivery from another topic with the ID of a row without a place is a dead letter too.
func takeTurnsOnAWildcard(c *cell, versions [2]version) {
	handOver(c, versions, "topic://"+c.name+".#", "history")
	m := c.owe(books)
	m.DuplicateID = "payment-1"
	m.To = "topic://" + c.name + ".paid"
	c.send(m.To, m)
	if versions[0].commit == withoutPlaces {
		c.owed[len(c.owed)] = 0
		c.deadLetters++
	}
}

// Work that one version has committed in part is not repeated by the other.
func keepUnfinishedWork(c *cell, versions [2]version) {
	for i, v := range versions {
		c.stop()
		v.start(c, c.name, "")
		c.send(c.name, c.owe(attempt{"book", "commit", "reject"}))
		c.deadLetters++
		c.settle()
		c.stop()
		c.retryDeadLetters(c.deadLetters)
		versions[1-i].start(c, c.name, "")
		c.settle()
	}
}

func workSideBySide(c *cell, versions [2]version) {
	for _, v := range versions {
		v.start(c, c.name, "")
	}
	for range 10 {
		m := c.owe(books)
		m.ID = m.DuplicateID
		m.DuplicateID = ""
		c.send(c.name, m)
		c.send(c.name, m)
	}
}
