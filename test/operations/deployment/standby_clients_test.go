package deployment

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/clients"
	"github.com/oncemq/oncemq/test/harness/jms"
	"github.com/oncemq/oncemq/test/harness/stomp"
)

// sites is a deployment with two sites, and with workers that turn the orders of their own queues into receipts.
type sites struct {
	*deployment
	main, dr []*machine
	queues   []string
}

// newSites starts the main site, and reserves the addresses of the other.
func newSites(t *testing.T, voters, standbys int) *sites {
	s := &sites{deployment: newDeployment(t)}
	s.flags = []string{"--dev"}
	s.main = []*machine{s.bootstrap()}
	for n := 2; n <= voters; n++ {
		s.main = append(s.main, s.join(s.main[0], n))
	}
	for n := range standbys {
		s.dr = append(s.dr, s.addMachine(voters+1+n))
	}
	s.main[0].green("cluster")
	return s
}

// startWorker starts a client with the addresses of both sites, and the settings of docs/operations/standby.md.
func (s *sites) startWorker(client string) {
	t := s.t
	queue := strings.NewReplacer("-", "_", ".", "_").Replace(client)
	s.queues = append(s.queues, queue)
	var addrs, webURLs []string
	for _, m := range slices.Concat(s.main, s.dr) {
		addrs = append(addrs, m.amqp)
		webURLs = append(webURLs, "ws://"+m.web)
	}
	list := strings.Join(addrs, ",")
	var cmd *exec.Cmd
	switch {
	case client == "go":
		s.consume(queue)
		return
	case client == "python":
		cmd = stomp.Python(t, exampleFor(t, "python/worker.py", queue), "amqp://"+list)
		cmd.Env = append(cmd.Env, "PYTHONPATH=../../../python")
	case client == "node":
		cmd = stomp.Node(t, exampleFor(t, "javascript/worker.js", queue), webURLs...)
	case client == "layer":
		cmd = clients.Command(t, clients.Qpid, "-Dlayer=true", "Forward", list, queue)
		cmd.Env = append(os.Environ(), "CLASSPATH="+jms.Classpath(t))
	case client == clients.Qpid:
		cmd = clients.Command(t, client, "Forward", list, queue, "failover.amqpOpenServerListAction=ADD")
	case client == clients.NewestHornetQ && len(s.main) > 1:
		cmd = clients.Command(t, client, "-Dreopen=true", "Forward", list, queue, "reconnectAttempts=25")
	default:
		cmd = clients.Command(t, client, "Forward", list, queue)
	}
	clients.StartCommand(t, cmd)
}

// exampleFor returns a copy of an example worker that takes its orders from another queue.
func exampleFor(t *testing.T, file, queue string) string {
	text := string(must(os.ReadFile("../../../examples/" + file))(t))
	path := filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, `orders"`, queue+`"`)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (s *sites) consume(queue string) {
	pay := func(ctx context.Context, tx *oncemq.Tx, order *oncemq.Delivery) error {
		receipts, err := tx.Session().Sender(ctx, "receipts")
		if err != nil {
			return err
		}
		return tx.Send(ctx, receipts, oncemq.NewText(fmt.Sprint("paid: ", order.Message.Value)))
	}
	client, ctx := s.dial(), s.t.Context()
	var running sync.WaitGroup
	running.Go(func() {
		if err := oncemq.Consume(ctx, client, queue, 1, pay); ctx.Err() == nil {
			s.t.Errorf("the Go worker has ended: %v", err)
		}
	})
	s.t.Cleanup(running.Wait)
}

// work gives each worker ten orders, and expects one receipt for each and no other.
func (s *sites) work(step string) {
	t := s.t
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", step, err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	client := s.dial()
	session := must(client.OpenSession(ctx, nil))(t)
	due := map[string]bool{}
	for _, queue := range s.queues {
		for i := range 10 {
			order := fmt.Sprint(queue, " ", step, " ", i)
			due["paid: "+order] = true
			check(must(session.Sender(ctx, queue))(t).Send(ctx, oncemq.NewText(order)))
		}
	}
	receipts := must(session.NewReceiver(ctx, "receipts", nil))(t)
	for len(due) > 0 {
		d, err := receipts.Receive(ctx)
		if err != nil {
			t.Fatalf("%v; missing: %q", err, slices.Sorted(maps.Keys(due)))
		}
		text := fmt.Sprint(d.Message.Value)
		if !due[text] {
			t.Errorf("%s: a second receipt %q", step, text)
		}
		delete(due, text)
		check(d.Accept(ctx))
	}
	check(client.Close(ctx))
	t.Log(step, "is done")
}

func (s *sites) addStandbys(active, standbys []*machine, site string) {
	for _, m := range standbys {
		m.joinSite(active[0], site)
	}
	active[0].green("standby")
}

// promote loses the main site once a standby has all its data.
func (s *sites) promote() {
	for _, m := range s.dr {
		_, port, _ := strings.Cut(m.amqp, ":")
		s.work("learn " + port) // see Forward.java
	}
	s.wantEmptyQueues(s.dr[0])
	for _, m := range s.main {
		m.stop(syscall.SIGKILL)
	}
	s.dr[0].ok("promote", "--yes")
	s.dr[0].green("cluster")
}

func (s *sites) wantEmptyQueues(m *machine) {
	for _, queue := range append(slices.Clone(s.queues), "receipts") {
		testkit.Await(s.t, queue+" is empty", func() bool { return m.depth(queue) == 0 })
	}
}

// loseMainSite starts workers before the standby site joins, so that no list from their login names it.
func (s *sites) loseMainSite(workers ...string) {
	for _, client := range workers {
		s.startWorker(client)
	}
	s.work("start")
	s.addStandbys(s.main, s.dr, "dr")
	s.promote()
	s.work("promotion")
	s.wantEmptyQueues(s.dr[0])
}

func TestConnectedClientsFindAPromotedSiteThatJoinedLater(t *testing.T) {
	t.Parallel()
	workers := testkit.ByForm([]string{"go"}, []string{"go", "layer", clients.NewestArtemis, clients.NewestOpenMQ})
	newSites(t, 3, 1).loseMainSite(workers...)
}

func TestEveryClientFollowsTheSiteThereAndBack(t *testing.T) {
	testkit.LongOnly(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			s := newSites(t, size, size)
			s.loseMainSite("go", "python", "node", "layer", clients.NewestActiveMQ,
				clients.Qpid, clients.NewestArtemis, clients.NewestHornetQ, clients.NewestOpenMQ, clients.OpenMQ[0])
			// Clients with one backup address need no new connection for the remaining steps.
			s.startWorker(clients.HornetQ[0])
			s.startWorker(clients.Artemis[0])
			s.work("more workers")
			s.addStandbys(s.dr, s.main, "main")
			for i, site := range []string{"main", "dr", "main"} {
				s.dr[0].green("standby")
				s.dr[0].ok("switchover", site)
				s.work(fmt.Sprint("switchover ", i+1))
			}
			for _, m := range s.main[1:] {
				s.main[0].green("cluster")
				m.stop(syscall.SIGKILL)
				s.work(fmt.Sprint("loss of machine ", m.number))
				m.serve()
			}
			s.wantEmptyQueues(s.main[0])
		})
	}
}
