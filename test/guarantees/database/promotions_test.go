package database

import (
	"testing"

	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// bookingSchema gives each attempt to book an order a receipt of its own, so a receipt shows which attempt has sent it.
// The pause keeps the workers busy at little cost.
const bookingSchema = `
CREATE TABLE bookings (service TEXT DEFAULT user, id TEXT, receipt TEXT DEFAULT gen_random_uuid());
GRANT INSERT, SELECT ON bookings TO PUBLIC;
CREATE FUNCTION book(id TEXT) RETURNS TEXT LANGUAGE sql
	AS 'SELECT pg_sleep(0.05); INSERT INTO bookings (id) VALUES ($1) RETURNING receipt'`

type promotions struct {
	*replicated
	*bookingServices
}

func TestPromotionsLoseAndInventNothing(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	p := &promotions{replicated: newReplicated(t)}
	p.bookingServices = newBookingServices(t, func() database { return p.primary.database })
	must(p.primary.Exec(bookingSchema))
	p.startServices()
	for round := range 10 {
		p.awaitProgress()
		switch round % 4 {
		case 1:
			p.showUnconfirmedCommits(p.restartPrimary)
		case 3:
			p.showUnconfirmedCommits(p.endWaitingSessions)
		}
		p.promote()
		t.Log("promotion", round+1)
	}
	p.finish()
}

func (p *promotions) startServices() {
	for name, cmd := range p.onPostgres(*release, p.front.address) {
		addUser(p.primary.database, name)
		p.startService(name, cmd)
	}
	p.await("has started", func(s *bookingService) bool {
		return p.primary.count("pg_tables WHERE tablename = 'outbox' AND schemaname = '"+s.name+"'") == 1
	})
}

// waitingForStandby includes the commits of Go's outbox, whose NOTIFY waits for the lock of an earlier commit.
const waitingForStandby = "pg_stat_activity WHERE wait_event IN ('SyncRep', 'object')"

// showUnconfirmedCommits cuts the standby off, and ends the waits of each service's commits. Their rows show on the
// primary alone. It returns when each worker and relay has read them and waits again, whatever it has done in between.
func (p *promotions) showUnconfirmedCommits(endWaits func()) {
	awaitCommits := func(what string, relays int) {
		p.await(what, func(s *bookingService) bool {
			p.addOrders()
			// A commit that waited for another service's NOTIFY has left no row, so its relay may have nothing to read.
			n := workersPerService + min(relays, p.primary.count(s.name+".outbox"))
			return p.primary.count(waitingForStandby+" AND usename = '"+s.name+"'") >= n
		})
	}
	p.link.moveTo("")
	awaitCommits("has a worker that waits for the standby", 0) // one may be the relay's
	endWaits()
	awaitCommits("waits for the standby with all workers and its relay", 1)
}

func (p *promotions) endWaitingSessions() {
	must(p.primary.Exec("SELECT pg_terminate_backend(pid, 600000) FROM " + waitingForStandby))
}
