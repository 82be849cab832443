package faults

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// Backups are taken from random nodes under load, while nodes are killed. Each is restored to a new cluster. It
// must contain no partial transaction, and everything that was acknowledged before the backup began.
//
// Row 80.
func TestBackupsUnderLoadAreConsistent(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	backupUnderLedger(t, 3)
}

// Row 80.
func TestManyBackupsUnderLoadAreConsistent(t *testing.T) {
	testkit.LongOnly(t)
	backupUnderLedger(t, testkit.ByNight(4, 30))
}

func backupUnderLedger(t *testing.T, backups int) {
	t.Helper()
	sc := New(t, Options{Rate: testkit.ByForm(100, 1000)})
	rng := rand.New(rand.NewPCG(80, uint64(backups)))
	files := map[int]string{} // by the backup's number
	sc.Run(func() {
		b := sc.openBank()
		b.awaitMoves()
		for number := 0; len(files) < backups; number++ {
			b.mark(number)
			if file := sc.backup(rng, number); file != "" {
				files[number] = file
			}
		}
		b.close()
	})
	for i, number := range slices.Sorted(maps.Keys(files)) {
		voters := 1
		if i%3 == 1 {
			voters = nodes
		}
		sc.checkBackup(files[number], number, voters)
	}
}

// backup backs up a random node, and kills a random node meanwhile two times out of three. It returns the file,
// or "" if the kill made the backup fail.
func (sc *Scenario) backup(rng *rand.Rand, number int) string {
	sc.tb.Helper()
	of, victim := sc.Nodes[rng.IntN(nodes)], sc.Nodes[rng.IntN(nodes)]
	file := filepath.Join(sc.dir, fmt.Sprintf("%d.backup", number))
	cmd := exec.Command(cluster.Binary(sc.tb), "backup", "create", file, "--admin", of.Admin, "--keep-free", "0")
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		sc.tb.Fatal(err)
	}
	kill := rng.IntN(3) > 0
	if kill {
		sc.For(time.Duration(rng.IntN(250)) * time.Millisecond)
		sc.Kill(victim)
	}
	err := cmd.Wait()
	sc.Note("backup %d of node %d: %v: %s", number, of.ID, err, strings.TrimSpace(output.String()))
	if kill {
		sc.Start(victim)
	}
	if err == nil {
		return file
	}
	if _, there := os.Stat(file); there == nil {
		sc.tb.Errorf("a backup that failed has left %s", file)
	}
	if !kill {
		sc.tb.Errorf("a backup of node %d failed though nothing was wrong: %s", of.ID, output.String())
	}
	return ""
}

// The bank's accounts are queues of tokens. Each transaction swaps two tokens between accounts, and moves an
// amount from one token to the other.
const (
	accounts = 4
	tokens   = 40
	funds    = 1000 // the initial amount of each token
)

func account(i int) string { return fmt.Sprintf("account.%d", i) }

const marks = "marks"

// bank is a second ledger beside the demo's. No auditor consumes it, so each backup contains all of it.
type bank struct {
	sc     *Scenario
	marks  *oncemq.Sender
	cancel context.CancelFunc
	movers sync.WaitGroup
	moved  atomic.Int64 // transactions
}

// openBank fills the accounts in one transaction, and starts two clients that move the tokens.
func (sc *Scenario) openBank() *bank {
	sc.tb.Helper()
	ctx, cancel := context.WithCancel(sc.ctx)
	b := &bank{sc: sc, cancel: cancel}
	s := sc.session(sc.urls(0))
	sender := func(queue string) *oncemq.Sender {
		x, err := s.NewSender(ctx, queue, nil)
		if err != nil {
			sc.tb.Fatal(err)
		}
		return x
	}
	b.marks = sender(marks)
	var to [accounts]*oncemq.Sender
	for i := range to {
		to[i] = sender(account(i))
	}
	err := s.InTx(ctx, func(tx *oncemq.Tx) error {
		var errs []error
		for id := range tokens {
			errs = append(errs, tx.Send(ctx, to[id%accounts], token{id, funds}.message()))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		sc.tb.Fatal(err)
	}
	for i := range 2 {
		mover := sc.session(sc.urls(i + 1))
		b.movers.Go(func() {
			if err := b.move(ctx, mover, rand.New(rand.NewPCG(8, uint64(i)))); err != nil && ctx.Err() == nil {
				sc.tb.Errorf("mover %d: %v", i, err)
			}
		})
	}
	return b
}

// mark stores a number and waits for its acceptance, so every backup that starts later must contain it.
func (b *bank) mark(number int) {
	b.sc.tb.Helper()
	if err := b.marks.Send(b.sc.ctx, oncemq.NewText(strconv.Itoa(number))); err != nil {
		b.sc.tb.Fatal(err)
	}
}

// awaitMoves waits for 20 more transactions.
func (b *bank) awaitMoves() {
	b.sc.tb.Helper()
	goal := b.moved.Load() + 20
	b.sc.Until(3*failover, "transactions of the bank", func() bool { return b.moved.Load() >= goal })
}

// close checks that the movers still work, and stops them.
func (b *bank) close() {
	b.sc.tb.Helper()
	b.awaitMoves()
	b.cancel()
	b.movers.Wait()
	b.sc.tb.Logf("%d transactions of the bank", b.moved.Load())
}

// token is a piece of the bank's money.
type token struct{ id, amount int }

func (t token) message() *oncemq.Message {
	return oncemq.NewText(fmt.Sprintf("token %d amount %d", t.id, t.amount))
}

func readToken(m *oncemq.Message) (t token, err error) {
	text, _ := m.Value.(string)
	_, err = fmt.Sscanf(text, "token %d amount %d", &t.id, &t.amount)
	return t, err
}

// move swaps tokens between two random accounts, and shifts an amount between them, until ctx ends. It ignores
// the outcomes, because the accounts add up either way.
func (b *bank) move(ctx context.Context, s *oncemq.Session, rng *rand.Rand) error {
	var from [accounts]*oncemq.Receiver
	var to [accounts]*oncemq.Sender
	for i := range accounts {
		var err error
		if from[i], err = s.NewReceiver(ctx, account(i), &oncemq.ReceiverOptions{Prefetch: 2}); err != nil {
			return err
		}
		if to[i], err = s.NewSender(ctx, account(i), nil); err != nil {
			return err
		}
	}
	for {
		x := rng.IntN(accounts)
		y := (x + 1 + rng.IntN(accounts-1)) % accounts
		var held [2]*oncemq.Delivery
		var have [2]token
		for i, a := range []int{x, y} {
			var err error
			if held[i], err = from[a].Receive(ctx); err != nil {
				return err
			}
			if have[i], err = readToken(held[i].Message); err != nil {
				return err
			}
		}
		some := rng.IntN(100)
		have[0].amount, have[1].amount = have[0].amount-some, have[1].amount+some
		err := s.InTx(ctx, func(tx *oncemq.Tx) error {
			return errors.Join(tx.Accept(held[0]), tx.Accept(held[1]),
				tx.Send(ctx, to[y], have[0].message()), tx.Send(ctx, to[x], have[1].message()))
		})
		if err == nil {
			b.moved.Add(1)
		}
	}
}

// entry is one of the demo's messages: an order, a debit, a credit or a receipt.
type entry struct {
	producer, number, worker, receipt int
	amount                            int64
}

func (e entry) order() [2]int { return [2]int{e.producer, e.number} }

func readEntry(m *oncemq.Message) (e entry, err error) {
	_, err = fmt.Sscanf(string(m.Data), "producer %d number %d amount %d worker %d receipt %d", &e.producer, &e.number,
		&e.amount, &e.worker, &e.receipt)
	return e, err
}

// checkBackup restores a backup to a new cluster and checks its contents.
func (sc *Scenario) checkBackup(file string, number, voters int) {
	sc.tb.Helper()
	dir := filepath.Join(sc.dir, fmt.Sprintf("restored%d", number))
	if err := os.Mkdir(dir, 0o755); err != nil {
		sc.tb.Fatal(err)
	}
	list := strings.Join([]string{"1", "2", "3"}[:voters], ",")
	for id := 1; id <= voters; id++ {
		sc.run(cluster.Binary(sc.tb), "backup", "restore", file, "--data", filepath.Join(dir, fmt.Sprintf("node%d", id)),
			"--node", strconv.Itoa(id), "--peers", list)
	}
	c := cluster.StartWith(sc.tb, localcluster.Config{Dir: dir, Nodes: voters})
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(sc.tb.Context(), testkit.Patience)
	defer cancel()
	client, err := oncemq.Dial(ctx, c.URLs(), nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	defer func() { _ = client.Close(ctx) }()
	s, err := client.OpenSession(ctx, nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	r := &restored{
		sc: sc, ctx: ctx, node: c.Nodes[0], session: s,
		name: fmt.Sprintf("backup %d, restored to %d", number, voters),
	}
	r.checkMarks(number)
	r.checkBank()
	r.checkLedger()
}

// restored is a cluster that a backup was restored to.
type restored struct {
	sc      *Scenario
	ctx     context.Context
	node    *cluster.Node
	session *oncemq.Session
	name    string
}

// messages returns the messages of a queue in order, without settling them.
func (r *restored) messages(queue string) (list []*oncemq.Message) {
	r.sc.tb.Helper()
	var q adminapi.Queue
	testkit.Await(r.sc.tb, "the node describes "+queue, func() bool {
		var err error
		q, _, err = r.node.Queue(r.ctx, queue)
		return err == nil
	})
	if q.Depth == 0 {
		return nil
	}
	receiver, err := r.session.NewReceiver(r.ctx, queue, &oncemq.ReceiverOptions{Prefetch: 1000})
	for n := uint64(0); err == nil && n < q.Depth; n++ {
		var d *oncemq.Delivery
		if d, err = receiver.Receive(r.ctx); err == nil {
			list = append(list, d.Message)
		}
	}
	if err != nil {
		r.sc.tb.Fatalf("%s: %s: %v", r.name, queue, err)
	}
	return list
}

// entries returns the demo's messages in a queue.
func (r *restored) entries(queue string) (list []entry) {
	r.sc.tb.Helper()
	for _, m := range r.messages(queue) {
		e, err := readEntry(m)
		if err != nil {
			r.sc.tb.Fatalf("%s: %s: %v", r.name, queue, err)
		}
		list = append(list, e)
	}
	return list
}

// checkMarks checks that each number accepted before the backup began is stored once.
func (r *restored) checkMarks(number int) {
	r.sc.tb.Helper()
	list := r.messages(marks)
	for i, m := range list {
		if m.Value != strconv.Itoa(i) {
			r.sc.tb.Errorf("%s: mark %d is %v", r.name, i, m.Value)
		}
	}
	if len(list) <= number {
		r.sc.tb.Errorf("%s: %d marks, and %d were accepted", r.name, len(list), number+1)
	}
}

// checkBank checks that each token is stored once, and that the total amount is unchanged.
func (r *restored) checkBank() {
	r.sc.tb.Helper()
	var seen [tokens]int
	sum := 0
	for i := range accounts {
		for _, m := range r.messages(account(i)) {
			t, err := readToken(m)
			if err != nil || t.id < 0 || t.id >= tokens {
				r.sc.tb.Fatalf("%s: %v: %v", r.name, m.Value, err)
			}
			seen[t.id]++
			sum += t.amount
		}
	}
	for id, n := range seen {
		if n != 1 {
			r.sc.tb.Errorf("%s: token %d is there %d times", r.name, id, n)
		}
	}
	if sum != tokens*funds {
		r.sc.tb.Errorf("%s: the accounts hold %d, want %d", r.name, sum, tokens*funds)
	}
}

// checkLedger checks the demo's queues. A transaction sends to three queues, so each holds the committed orders
// in commit order, except those that its auditor has consumed. Each must therefore be a suffix of the longest.
// A committed order must not be in the orders queue any more.
func (r *restored) checkLedger() {
	r.sc.tb.Helper()
	committed := map[[2]int]bool{}
	var longest []entry
	var sides [][]entry
	for _, queue := range []string{"ledger.debit", "ledger.credit", "receipts"} {
		side := r.entries(queue)
		sides = append(sides, side)
		if len(side) > len(longest) {
			longest = side
		}
		for _, e := range side {
			committed[e.order()] = true
		}
	}
	for i, side := range sides {
		tail := longest[len(longest)-len(side):]
		if !slices.EqualFunc(side, tail, func(x, y entry) bool { return x.order() == y.order() }) {
			r.sc.tb.Errorf("%s: a transaction took effect in part: side %d of the ledger has %v, another one %v", r.name, i,
				side, tail)
		}
	}
	debit, credit := sides[0], sides[1]
	for n := min(len(debit), len(credit)); n > 0; n-- {
		if x, y := debit[len(debit)-n], credit[len(credit)-n]; x.amount != -y.amount {
			r.sc.tb.Errorf("%s: debit %+v and credit %+v", r.name, x, y)
		}
	}
	var last [16]int
	orders := r.entries("orders")
	for _, e := range orders {
		if committed[e.order()] {
			r.sc.tb.Errorf("%s: order %v is committed, but still queued", r.name, e.order())
		}
		if e.number <= last[e.producer] {
			r.sc.tb.Errorf("%s: order %v follows number %d", r.name, e.order(), last[e.producer])
		}
		last[e.producer] = e.number
	}
	r.sc.Note("%s: %d orders wait; the ledger has %d, %d and %d", r.name, len(orders), len(sides[0]), len(sides[1]),
		len(sides[2]))
	if dead := r.messages("DLQ.orders"); len(dead) > 0 {
		r.sc.tb.Errorf("%s: %d dead letters", r.name, len(dead))
	}
}
