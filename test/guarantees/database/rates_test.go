package database

import (
	"flag"
	"fmt"
	"maps"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

var rates = flag.Duration("rates", 0, "compare each program's rate with the last release's, for that `time`")

// timedSchema is bookingSchema without the pause, and with the time of each booking.
var timedSchema = strings.Replace(bookingSchema, "SELECT pg_sleep(0.05); ", "", 1) +
	"; ALTER TABLE bookings ADD at TIMESTAMPTZ DEFAULT clock_timestamp()"

// ratedVersion is one version of the libraries, with its own node and database.
type ratedVersion struct {
	*bookingServices
	programs map[string]*exec.Cmd
}

// Each program books orders behind an inbox and relays their receipts. The database does not sync, so that the disk
// hides no cost. This only measures.
func TestRatesBesideTheLastRelease(t *testing.T) {
	if *rates == 0 {
		t.Skip("it needs the flag -rates")
	}
	var versions [2]ratedVersion
	for i, commit := range []string{oldversions.Last(), ""} {
		server, db := ownPostgres(t)
		must(db.Exec(timedSchema))
		p := newBookingServices(t, func() database { return db })
		versions[i] = ratedVersion{p, p.onPostgres(commit, must(url.Parse(server.URL)).Host)}
	}
	for _, name := range slices.Sorted(maps.Keys(versions[0].programs)) {
		t.Run(name, func(t *testing.T) { compareRates(t, name, versions) })
	}
}

func compareRates(t *testing.T, name string, versions [2]ratedVersion) {
	end, orders := time.Now().Add(*rates), 100
	for _, v := range versions {
		addUser(v.leader(), name)
		v.services = nil
		v.startService(name, v.programs[name])
		defer func() { check(v.services[0].process.Stop(syscall.SIGKILL)) }()
	}
	for range 3 { // warms up, and finds a run's size
		orders = max(50, int(0.15*(versions[0].rate(orders)+versions[1].rate(orders))))
	}
	var released, ratios []float64
	for round := 0; round < 3 || time.Now().Before(end); round++ {
		var pair [2]float64
		for _, i := range interleave.Order(round, []int{0, 1}) {
			pair[i] = versions[i].rate(orders)
		}
		released, ratios = append(released, pair[0]), append(ratios, pair[1]/pair[0])
	}
	slices.Sort(ratios)
	t.Logf("%s: released %.0f/s; today's ratio %.3f, quartiles %.2f to %.2f, in %d pairs", name, median(released),
		median(ratios), ratios[len(ratios)/4], ratios[len(ratios)*3/4], len(ratios))
}

// rate returns the orders a second at which the program books that many. It returns once their receipts are sent.
func (v ratedVersion) rate(orders int) (perSecond float64) {
	s, db := v.services[0], v.leader()
	must(db.Exec("TRUNCATE bookings"))
	tx := must(v.b.session.Begin(v.b.ctx))
	for range orders {
		s.orders++
		check(tx.SendTo(v.b.ctx, "orders."+s.name, &oncemq.Message{ID: fmt.Sprint(s.orders), Value: fmt.Sprint(s.orders)}))
	}
	check(tx.Commit(v.b.ctx))
	v.await("has sent all receipts", func(*bookingService) bool { return v.b.depth("receipts."+s.name) == s.orders })
	check(db.QueryRow("SELECT (count(*) - 1) / extract(epoch FROM max(at) - min(at)) FROM bookings").Scan(&perSecond))
	return perSecond
}
