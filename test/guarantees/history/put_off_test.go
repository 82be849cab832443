package history

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// putOff is one payment, which its worker puts off until it has gone as many rounds as the table plan says. Its way
// is a property, whose words mean:
//
//	outbox, record  through an outbox: from the inbox's function, or after record
//	inside, before  in the broker's transaction: from the function, or instead of calling the inbox
//	apart           from the function, outside any transaction
//	twice           in a second SQL transaction, after a rollback
//	reconnect       with twice: on another connection
//	commits         the function commits by itself
//	retry           through a retry queue, and not straight back
//	rebuilt, own    as a new message; with a duplicate ID of the worker's
//	job             every round makes a booking
//	default         the payment has a default ID of Python's
type putOff struct {
	*books
	outbox *oncesql.Outbox
	n      int
	runs   int
}

func newPutOff(b *books) *putOff {
	p := &putOff{books: b, outbox: &oncesql.Outbox{DB: b.db}}
	check(p.outbox.CreateTable(b.ctx))
	must(b.db.Exec("CREATE TABLE plan AS SELECT 0 AS rounds"))
	b.run("queue create "+b.name, "")
	b.run("policy set "+b.name+".retry default-ttl=1ms expiry-address="+b.name, "")
	return p
}

// redoInAnotherQueue follows "Keep a group's order" of replay.md, for the ways that it allows. The last round waits
// in the queue all the time, so a job needs no step of its own.
func redoInAnotherQueue(b *books, w worker) {
	p, redo := newPutOff(b), b.name+".redo"
	check((&oncesql.Inbox{DB: b.db, Consumer: "put-off"}).CreateTable(b.ctx))
	b.run("queue create "+redo, "")
	b.run("queue create "+b.name+".held", "")
	defer b.relay(p.outbox)()
	defer w(b, b.name)()
	defer w(b, redo)()
	for _, c := range []struct {
		way                        string
		before, after, times, dead int // the rounds before and after the restore, the bookings, the dead letters
	}{
		{"outbox", 2, 0, 1, 0},
		{"outbox", 2, 2, 1, 0},
		{"outbox", 2, 3, 1, 0},
		{"outbox rebuilt", 2, 1, 1, 0},
		{"outbox own", 2, 1, 1, 1},
		{"record", 2, 0, 1, 0},
		{"record", 2, 2, 1, 0},
		{"outbox job", 36, 36, 37, 0},
		{"outbox job own", 36, 36, 37, 0},
	} {
		b.run(fmt.Sprintf("route add hold --from %s --to %[1]s.held --selector round=%d", b.name, c.before), "")
		p.n++
		p.restore(c.before)
		p.pay(c.way)
		b.run("route rm hold", "")
		b.run("queue pause "+b.name, "")
		b.run(fmt.Sprintf("msg move %s.held %[1]s", b.name), "^1 ")

		p.restore(c.after)
		b.run(fmt.Sprintf("msg replay %s --same-work --selector n=%d --to %s", b.name, p.n, redo), "")
		b.Nodes[0].AwaitDepth(redo, 0)
		b.run("queue resume "+b.name, "")
		p.want(fmt.Sprint(c), c.times, c.dead)
	}
	if dead := b.depth("DLQ." + redo); dead > 0 {
		b.t.Errorf("%d copies are dead letters", dead)
	}
}

func restoreWhatWasPutOff(b *books, w worker) {
	p := newPutOff(b)
	defer b.relay(p.outbox)()
	defer w(b, b.name)()
	ways := []string{"outbox", "before retry"}
	if testkit.Long() {
		ways = append(ways, "outbox retry", "outbox rebuilt", "outbox own", "record", "before", "before retry default",
			"inside retry default", "record retry", "inside retry", "before default", "record twice", "outbox twice",
			"inside apart retry", "inside apart retry default", "outbox twice reconnect", "outbox commits")
		p.afterALongChainWithoutRows()
		p.afterALongChain()
		p.afterCleaning()
		p.afterALongWait()
		p.afterALongJob()
	}
	for _, way := range ways {
		p.throughRestores(way)
	}
	p.begin("outbox", 2)
	for times := 2; times <= 4; times++ {
		p.replay("TRUE", true)
		p.want("new work", times, 0)
	}
	p.afterADeadLetter()
}

func (p *putOff) throughRestores(way string) {
	doubts := 0 // an inbox cannot tell that these copies are repeats
	if strings.HasPrefix(way, "before retry") || way == "outbox own" || strings.Contains(way, "apart") ||
		strings.Contains(way, "reconnect") {
		doubts = 2
	}
	last := 2
	if strings.HasPrefix(way, "inside") { // it may not go back to a queue that it has been in
		last = 1
	}
	p.begin(way, last)
	p.replay("TRUE", false)
	p.want(way+", without a restore", 1, doubts)
	for _, rounds := range testkit.ByForm([]int{0, last}, []int{0, 1, last, 2*last - 1}) {
		p.begin(way, last)
		p.restore(rounds)
		p.replay("TRUE", false)
		p.want(fmt.Sprint(way, ", now in round ", rounds), 1, doubts)
	}
	p.begin(way, last)
	p.restore(0)
	p.replay(fmt.Sprint("round = ", last), false) // as if it had been waiting during the restore
	p.replay(fmt.Sprint("round < ", last), false)
	p.want(way+", the last copy first", 1, 2)
}

func (p *putOff) afterALongChain() {
	p.begin("outbox", 33)
	p.restore(0)
	p.replay("round = 33", false)
	p.replay("round < 33", false)
	p.run("dlq retry DLQ."+p.name, "^1 ")
	p.want("a long chain", 1, 0)
}

// afterALongChainWithoutRows books a message whose step is cut out of the last copy's lineage.
func (p *putOff) afterALongChainWithoutRows() {
	for _, way := range []string{"record", "before default"} {
		for _, order := range [][2]int{{3, 36}, {36, 3}} {
			p.begin(way, 36)
			p.restore(3)
			for _, round := range order {
				p.replay(fmt.Sprint("round = ", round), false)
			}
			p.want(fmt.Sprint(way, ", rounds ", order), 1, 1)
		}
	}
}

// afterCleaning lets the inbox forget a long chain while its last message waits.
func (p *putOff) afterCleaning() {
	p.run("queue create "+p.name+".held", "")
	p.run(fmt.Sprintf("route add hold --from %s --to %[1]s.held --selector round=33", p.name), "")
	p.n++
	p.restore(33)
	p.pay("outbox")
	p.run("route rm hold", "")
	p.restore(0)
	must(p.db.Exec("INSERT INTO oncemq_inbox VALUES ('put-off#places', 'from a backup', 1)"))
	p.run(fmt.Sprintf("msg move %s.held %[1]s", p.name), "^1 ")
	p.want("a long chain, cleaned", 1, 0)
	p.replay("round < 2", false)
	p.want("a long chain, cleaned and replayed", 1, 2)
}

// afterALongWait lets the last message of a long chain arrive when a replayed one in the middle has been booked.
func (p *putOff) afterALongWait() {
	p.run(fmt.Sprintf("route add hold --from %s --to %[1]s.held --selector round=36", p.name), "")
	p.n++
	p.restore(36)
	p.pay("outbox")
	p.run("route rm hold", "")
	p.restore(3)
	p.replay("round = 3", false)
	p.run(fmt.Sprintf("msg move %s.held %[1]s", p.name), "^1 ")
	p.want("a long chain, with a late end", 1, 1)
}

// afterALongJob loses more steps of a job than its waiting message lists.
func (p *putOff) afterALongJob() {
	const rounds = 36
	loseSteps := func() {
		p.run(fmt.Sprintf("route add hold --from %s --to %[1]s.held --selector round=%d", p.name, rounds), "")
		p.n++
		p.restore(rounds)
		p.pay("outbox job")
		p.run("route rm hold", "")
		p.restore(rounds)
	}
	moveBack := fmt.Sprintf("msg move %s.held %[1]s", p.name)
	lost := fmt.Sprint("round < ", rounds)

	loseSteps()
	p.replay(lost, false)
	p.run(moveBack, "^1 ")
	p.want("a job whose waiting message comes last", rounds+1, 0)

	loseSteps()
	p.run(moveBack, "^1 ")
	p.replay(lost, false)
	p.run("msg browse DLQ."+p.name+" -o json", "do that work by hand")
	p.run("dlq retry DLQ."+p.name, fmt.Sprintf("^%d ", rounds))
	p.want("a job whose waiting message comes first", 1, rounds)
}

func (p *putOff) afterADeadLetter() {
	p.n++
	p.restore(-1)
	p.pay("outbox")
	p.restore(1)
	p.run("dlq retry DLQ."+p.name, "^1 ")
	p.want("a dead letter", 1, 0)
	p.restore(0)
	p.replay("TRUE", false)
	p.want("a dead letter, replayed", 1, 0)
}

func (p *putOff) begin(way string, rounds int) {
	p.n++
	must(p.db.Exec("UPDATE plan SET rounds = $1", rounds))
	p.pay(way)
	p.want(way, 1, 0)
}

func (p *putOff) pay(way string) {
	p.send(p.name, p.n, p.n, func(n int) *oncemq.Message {
		m := payment(n)
		m.To, m.Properties["way"], m.Properties["round"] = p.name, way, int64(0)
		if strings.Contains(way, "default") {
			m.ID, m.DuplicateID = fmt.Sprintf("ID:py-%032x", n), ""
		}
		return m
	})
	p.settle()
}

// restore goes back to an empty database. With rounds below 0, the worker rejects every message.
func (p *putOff) restore(rounds int) {
	must(p.db.Exec(fmt.Sprint("DELETE FROM oncemq_inbox; DELETE FROM booked; UPDATE plan SET rounds = ", rounds)))
}

func (p *putOff) replay(selector string, newWork bool) {
	p.runs++
	must(p.api().Replay(p.ctx, p.name, adminapi.ReplayRequest{
		Name: fmt.Sprint("run-", p.runs), Selector: fmt.Sprintf("n = %d AND %s", p.n, selector),
		NewWork: newWork, SameWork: !newWork,
	}, func(adminapi.ReplayReport) {}))
	p.settle()
}

// settle looks along a message's way. It cannot miss one unless the worker has taken a message meanwhile.
func (p *putOff) settle() {
	taken := func() (records uint64) {
		for _, history := range must(adminapi.HistoryQueues(p.ctx, adminapi.Client{Addr: p.Nodes[0].Admin})) {
			records += history.Depth
		}
		return records
	}
	testkit.AwaitWithin(p.t, testkit.Patience, "the payment has come to rest", func() bool {
		before := taken()
		return must(p.outbox.Status(p.ctx)).Rows == 0 && p.depth(p.name+".retry") == 0 && p.depth(p.name) == 0 &&
			taken() == before
	})
}

func (p *putOff) want(story string, times, mostDead int) {
	p.settle()
	var got int
	check(p.db.QueryRow("SELECT count(*) FROM booked WHERE n = $1", p.n).Scan(&got))
	dead := p.depth("DLQ." + p.name)
	if got != times || dead > mostDead {
		p.t.Errorf("%s: booked %d times, with %d dead letters; want %d, and at most %d", story, got, dead, times, mostDead)
	}
	if dead > 0 {
		p.run("queue purge --yes DLQ."+p.name, "")
	}
}

func putOffInPython(b *books, queue string) func() {
	return b.spawn(cluster.Python(b.t, "worker.py", "put-off", b.URLs(), queue, b.url))
}

func putOffInGo(b *books, queue string) func() {
	inbox, outbox := &oncesql.Inbox{DB: b.db, Consumer: "put-off"}, &oncesql.Outbox{DB: b.db}
	check(inbox.CreateTable(b.ctx))
	return b.handle(queue, 1, func(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
		var rounds int64
		check(b.db.QueryRow("SELECT rounds FROM plan").Scan(&rounds))
		way, due := d.Message.Properties["way"].(string), d.Message.Properties["round"].(int64) >= rounds
		next := nextRound(*d.Message, b.name, way)
		send := func() error { return tx.Send(ctx, must(tx.Session().Sender(ctx, next.To)), next) }
		work := func(ctx context.Context, db *sql.Tx) error {
			switch {
			case due:
				_, err := db.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", d.Message.Value)
				if err == nil && strings.Contains(way, "commits") {
					return db.Commit()
				}
				return err
			case strings.Contains(way, "job"):
				must(db.ExecContext(ctx, "INSERT INTO booked VALUES ($1)", d.Message.Value))
			case strings.Contains(way, "apart"):
				return must(tx.Session().Sender(ctx, next.To)).Send(ctx, next)
			case strings.Contains(way, "inside"):
				return send()
			}
			return outbox.Add(ctx, db, next)
		}
		if way == "record twice" && !due { // Handle settles the delivery, so only Python can repeat that
			rollBackOnce(ctx, inbox, d)
		}
		switch {
		case rounds < 0:
			return oncemq.Reject(errors.New("closed"))
		case strings.Contains(way, "before") && !due:
			return send()
		case !strings.Contains(way, "record"):
			return inbox.Handle(ctx, d, work)
		}
		return oncesql.InTx(ctx, b.db, func(ctx context.Context, db *sql.Tx) error {
			if fresh, err := inbox.RecordDelivery(ctx, db, d); !fresh {
				return err
			}
			return work(ctx, db)
		})
	})
}

func rollBackOnce(ctx context.Context, inbox *oncesql.Inbox, d *oncemq.Delivery) {
	db := must(inbox.DB.BeginTx(ctx, nil))
	_, _ = inbox.RecordDelivery(ctx, db, d) // the next call meets any refusal again
	check(db.Rollback())
}

func nextRound(m oncemq.Message, queue, way string) *oncemq.Message {
	round := m.Properties["round"].(int64) + 1
	if strings.Contains(way, "rebuilt") {
		m = oncemq.Message{Value: m.Value}
	}
	m.Properties = map[string]any{"n": m.Value, "way": way, "round": round}
	m.To, m.DeliveryDelay = queue, 0
	if strings.Contains(way, "retry") {
		m.To += ".retry"
	} else if round == 1 {
		m.DeliveryDelay = time.Millisecond
	}
	if strings.Contains(way, "own") {
		m.DuplicateID = fmt.Sprint("payment-", m.Value, "-", round)
	}
	return &m
}
