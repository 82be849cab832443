package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
)

// These environment variables make the test binary run as a client process. They give its name, the cluster's
// addresses, and the path of its journal.
const (
	program        = "ONCEMQ_FAULTS_PROGRAM"
	programURLs    = "ONCEMQ_FAULTS_URLS"
	programJournal = "ONCEMQ_FAULTS_JOURNAL"
)

// The queues of the programs.
const (
	programsIn  = "programs.in"
	programsOut = "programs.out"
)

// journal records what a client process knew when it was killed. It has the line "sending x" before a send,
// "sent x" after its acceptance, and "moved x" after a commit. It needs no sync, because the kernel keeps a
// killed process's writes.
type journal struct{ *os.File }

func (j journal) note(fact, name string) error {
	_, err := fmt.Fprintln(j, fact, name)
	return err
}

// runProgram sends or moves messages until its process is killed.
func runProgram(name string) int {
	f, err := os.OpenFile(os.Getenv(programJournal), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	work := send
	if strings.HasPrefix(name, "mover") {
		work = move
	}
	if err := work(context.Background(), name, journal{f}); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
	}
	return 1
}

// session connects a client process. Its client ID stays the same across restarts.
func session(ctx context.Context, name string) (*oncemq.Session, error) {
	c, err := oncemq.Dial(ctx, os.Getenv(programURLs), &oncemq.Config{ClientID: name, Failover: oncemq.Failover{IgnoreServerList: true}})
	if err != nil {
		return nil, err
	}
	return c.OpenSession(ctx, nil)
}

// send sends 200 unique names per second, and keeps 16 sends in flight.
func send(ctx context.Context, name string, j journal) error {
	s, err := session(ctx, name)
	if err != nil {
		return err
	}
	sender, err := s.NewSender(ctx, programsIn, nil)
	if err != nil {
		return err
	}
	type sending struct {
		name    string
		receipt *oncemq.Receipt
	}
	var window []sending
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ; i++ {
		<-tick.C
		if len(window) == 16 {
			if err := window[0].receipt.Wait(ctx); err != nil {
				return err
			}
			if err := j.note("sent", window[0].name); err != nil {
				return err
			}
			window = window[1:]
		}
		next := fmt.Sprintf("%s-%d-%d", name, os.Getpid(), i)
		if err := j.note("sending", next); err != nil {
			return err
		}
		receipt, err := sender.SendAsync(ctx, oncemq.NewText(next))
		if err != nil {
			return err
		}
		window = append(window, sending{next, receipt})
	}
}

// move moves messages from one queue to the other, one per transaction.
func move(ctx context.Context, name string, j journal) error {
	s, err := session(ctx, name)
	if err != nil {
		return err
	}
	sender, err := s.NewSender(ctx, programsOut, nil)
	if err != nil {
		return err
	}
	receiver, err := s.NewReceiver(ctx, programsIn, &oncemq.ReceiverOptions{Prefetch: 32})
	if err != nil {
		return err
	}
	for {
		d, err := receiver.Receive(ctx)
		if err != nil {
			return err
		}
		text, ok := d.Message.Value.(string)
		if !ok {
			return fmt.Errorf("a message that was never sent: %v", d.Message)
		}
		err = s.InTx(ctx, func(tx *oncemq.Tx) error {
			return errors.Join(tx.Accept(d), tx.Send(ctx, sender, oncemq.NewText(text)))
		})
		if err != nil { // the message is redelivered unless the transaction committed
			continue
		}
		if err := j.note("moved", text); err != nil {
			return err
		}
	}
}

// Senders and transactional movers are killed between a request and its answer, and restarted. The leader is
// killed once too. An accepted message is moved exactly once, an unconfirmed one at most once, and nothing
// stays reserved for a dead client.
//
// Rows 81 and 85.
func TestKilledClientsLoseAndDuplicateNothing(t *testing.T) {
	testkit.LongOnly(t)
	sc := New(t, Options{Rate: 50})
	names := []string{"sender-1", "sender-2", "mover-1", "mover-2"}
	rng := rand.New(rand.NewPCG(81, 85))
	sc.Run(func() {
		running := make(map[string]*exec.Cmd)
		for i, name := range names {
			running[name] = sc.startProgram(name, i)
		}
		for round := range 30 {
			sc.For(time.Duration(100+rng.IntN(700)) * time.Millisecond)
			i := rng.IntN(len(names))
			sc.killProgram(names[i], running[names[i]])
			if round == 15 {
				n := sc.Leader()
				sc.Kill(n)
				sc.Commits(10, failover)
				sc.Start(n)
			}
			running[names[i]] = sc.startProgram(names[i], round)
		}
		for _, name := range names[:2] {
			sc.killProgram(name, running[name])
		}
		sc.Until(time.Minute, "the movers to move the rest", func() bool {
			q, ok, err := sc.Nodes[0].Queue(sc.ctx, programsIn)
			return err == nil && ok && q.Depth == 0
		})
		for _, name := range names[2:] {
			sc.killProgram(name, running[name])
		}
		sc.checkPrograms(names)
	})
}

func (sc *Scenario) startProgram(name string, first int) *exec.Cmd {
	sc.tb.Helper()
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), program+"="+name, programURLs+"="+sc.urls(first), programJournal+"="+sc.journal(name))
	out, err := os.OpenFile(filepath.Join(sc.dir, "programs.log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		sc.tb.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		sc.tb.Fatal(err)
	}
	_ = out.Close()
	sc.Note("%s is started", name)
	return cmd
}

// killProgram kills a client process, which must still be running.
func (sc *Scenario) killProgram(name string, cmd *exec.Cmd) {
	sc.tb.Helper()
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	sc.Note("kill -9 %s", name)
	if cmd.ProcessState.Exited() {
		log, _ := os.ReadFile(filepath.Join(sc.dir, "programs.log"))
		sc.tb.Errorf("%s had already exited:\n%s", name, log)
	}
}

func (sc *Scenario) journal(name string) string { return filepath.Join(sc.dir, name+".journal") }

// checkPrograms compares the journals with the output queue.
func (sc *Scenario) checkPrograms(names []string) {
	sc.tb.Helper()
	facts := map[string]map[string]bool{"sending": {}, "sent": {}, "moved": {}}
	for _, name := range names {
		f, err := os.Open(sc.journal(name))
		if err != nil {
			sc.tb.Fatal(err)
		}
		for lines := bufio.NewScanner(f); lines.Scan(); {
			fact, name, _ := strings.Cut(lines.Text(), " ")
			if facts[fact][name] {
				sc.tb.Errorf("%s %s twice", fact, name)
			}
			facts[fact][name] = true
		}
		_ = f.Close()
	}
	found := sc.drain(programsOut)
	for name, times := range found {
		if times > 1 {
			sc.tb.Errorf("%s was moved %d times", name, times)
		}
		if !facts["sending"][name] {
			sc.tb.Errorf("%s is stored, but was never sent", name)
		}
	}
	for _, fact := range []string{"sent", "moved"} {
		for name := range facts[fact] {
			if found[name] == 0 {
				sc.tb.Errorf("%s %s, but it is missing", fact, name)
			}
		}
	}
	sc.tb.Logf("%d sends, %d accepted, %d moved, %d reported to be moved", len(facts["sending"]), len(facts["sent"]),
		len(found), len(facts["moved"]))
	if len(facts["sent"]) < 100 || len(facts["sent"]) == len(facts["sending"]) || len(facts["moved"]) == len(found) {
		sc.tb.Error("no program died between a request and its answer, so nothing was tested")
	}
}

// drain receives all messages of a queue, and counts them by text.
func (sc *Scenario) drain(queue string) map[string]int {
	sc.tb.Helper()
	ctx, cancel := context.WithTimeout(sc.ctx, time.Minute)
	defer cancel()
	q, _, err := sc.Nodes[0].Queue(ctx, queue)
	if err != nil {
		sc.tb.Fatal(err)
	}
	c, err := oncemq.Dial(ctx, sc.urls(0), nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	defer func() { _ = c.Close(ctx) }()
	s, err := c.OpenSession(ctx, nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	receiver, err := s.NewReceiver(ctx, queue, nil)
	if err != nil {
		sc.tb.Fatal(err)
	}
	found := make(map[string]int)
	for range q.Depth {
		d, err := receiver.Receive(ctx)
		if err != nil {
			sc.tb.Fatal(err)
		}
		found[d.Message.Value.(string)]++
	}
	return found
}
