package commands

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/localcluster"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/bench/interleave"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/oldversions"
)

var (
	idPairs  = flag.Int("ids.pairs", 5, "pairs of runs for each row of BenchmarkDuplicateIDs")
	idsFirst = flag.Int64("ids.first", 1_000_000, "IDs that are stored before its rows \"filled\"")
)

const (
	idSessions = 16
	idBatch    = 10 // messages in a transaction, or sends that a session has in flight
	idWarmUp   = 400 * time.Millisecond
	idRun      = 4 * time.Second
)

// idBench is a cluster of three nodes, to which every message is sent with a new duplicate ID.
type idBench struct {
	*testing.B
	cluster *localcluster.Cluster
	client  *oncemq.Client
	admin   string
	dir     string
	lastID  atomic.Int64
	stored  atomic.Int64
}

// startIDBench gives the nodes enough memory to keep all IDs.
func startIDBench(b *testing.B, binary string) *idBench {
	x := &idBench{B: b, dir: b.TempDir()}
	var err error
	x.cluster, err = localcluster.Start(localcluster.Config{
		Binary: binary, Dir: x.dir, Nodes: 3, Flags: []string{"--memory=6GiB"},
	})
	testkit.Must(b, err)
	b.Cleanup(func() { _ = x.cluster.Close() }) // in case of a failure
	testkit.Must(b, x.cluster.WaitReady(b.Context()))
	leader, err := x.cluster.Leader(b.Context())
	testkit.Must(b, err)
	x.admin = leader.Admin
	x.client, err = oncemq.Dial(b.Context(), "amqp://"+leader.AMQP, nil)
	testkit.Must(b, err)
	return x
}

// stop frees the disks too, which a run with large messages needs.
func (x *idBench) stop() {
	testkit.Must(x, errors.Join(x.client.Close(x.Context()), x.cluster.Close(), os.RemoveAll(x.dir)))
}

// sendWhile keeps all sessions sending for as long as goOn returns true.
func (x *idBench) sendWhile(size, batch int, transacted bool, goOn func() bool) {
	var wg sync.WaitGroup
	body := make([]byte, size)
	for range idSessions {
		session, err := x.client.OpenSession(x.Context(), nil)
		testkit.Must(x, err)
		to, err := session.Sender(x.Context(), "ids")
		testkit.Must(x, err)
		wg.Go(func() {
			var err error
			for err == nil && goOn() {
				messages := make([]*oncemq.Message, batch)
				for i := range messages {
					messages[i] = &oncemq.Message{Data: body, DuplicateID: "id-" + strconv.FormatInt(x.lastID.Add(1), 10)}
				}
				if transacted {
					err = x.commit(session, to, messages)
				} else {
					err = x.send(to, messages)
				}
				x.stored.Add(int64(batch))
			}
			if err != nil {
				x.Error(err)
			}
		})
	}
	wg.Wait()
}

func (x *idBench) commit(session *oncemq.Session, to *oncemq.Sender, messages []*oncemq.Message) error {
	return session.InTx(x.Context(), func(tx *oncemq.Tx) error {
		for _, m := range messages {
			if err := tx.Send(x.Context(), to, m); err != nil {
				return err
			}
		}
		return nil
	})
}

func (x *idBench) send(to *oncemq.Sender, messages []*oncemq.Message) (err error) {
	receipts := make([]*oncemq.Receipt, len(messages))
	for i := 0; i < len(messages) && err == nil; i++ {
		receipts[i], err = to.SendAsync(x.Context(), messages[i])
	}
	for i := 0; i < len(receipts) && err == nil; i++ {
		err = receipts[i].Wait(x.Context())
	}
	return err
}

// rate returns the messages that are stored in a second.
func (x *idBench) rate(size int, transacted bool) float64 {
	var first, last int64
	var began, ended time.Time
	var over atomic.Bool
	go func() {
		cluster.Hold(idWarmUp)
		first, began = x.stored.Load(), time.Now()
		cluster.Hold(idRun)
		last, ended = x.stored.Load(), time.Now()
		over.Store(true)
	}()
	x.sendWhile(size, idBatch, transacted, func() bool { return !over.Load() })
	if x.Failed() {
		x.FailNow()
	}
	return float64(last-first) / ended.Sub(began).Seconds()
}

// BenchmarkDuplicateIDs compares the rates of sends and transactions with duplicate IDs with those of the last release,
// or of the binary in ONCEMQ_BEFORE.
func BenchmarkDuplicateIDs(b *testing.B) {
	before := os.Getenv("ONCEMQ_BEFORE")
	if before == "" {
		before = oldversions.Binary(b, oldversions.Last())
	}
	binaries := []string{before, cluster.Binary(b)}
	for _, load := range []struct {
		name  string
		size  int
		first int64
	}{{"small", 100, 0}, {"64KiB", 64 << 10, 0}, {"filled", 100, *idsFirst}} {
		for _, way := range []string{"sends", "transactions"} {
			b.Run(load.name+"/"+way, func(b *testing.B) {
				compareRates(b.Name(), func(side int) float64 {
					// Each run has a new cluster, because an idle one still compacts its store.
					x := startIDBench(b, binaries[side])
					defer x.stop()
					x.sendWhile(0, 500, true, func() bool { return x.lastID.Load() < load.first })
					return x.rate(load.size, way == "transactions")
				})
			})
		}
	}
}

// compareRates prints the rates of the sides 0 and 1, from interleaved pairs of runs.
func compareRates(name string, rate func(side int) float64) {
	var rates [2][]float64
	var ratios []float64
	for round := range *idPairs {
		for _, side := range interleave.Order(round, []int{0, 1}) {
			rates[side] = append(rates[side], rate(side))
		}
		ratios = append(ratios, rates[1][round]/rates[0][round])
	}
	fmt.Printf("%-42s before %7.0f/s, now %7.0f/s, median ratio %.3f of %.2f\n",
		name, interleave.Median(rates[0]), interleave.Median(rates[1]), interleave.Median(ratios), ratios)
}
