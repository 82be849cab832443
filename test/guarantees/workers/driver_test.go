package workers

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/test/harness/cluster"
)

// goDriverVariable, if it is in the environment, makes the test binary run as the driver of the Go client.
const goDriverVariable = "WORKERS_GO_DRIVER"

// goWorker is one consume command of the Go driver.
type goWorker struct {
	settings  map[string]string
	client    atomic.Pointer[oncemq.Client]
	stop      context.CancelFunc
	commits   context.Context // ends at an interrupt
	interrupt context.CancelFunc
	attempts  sync.Map // *goAttempt by ID
}

// goAttempt is one call of the handler.
type goAttempt struct {
	id       string
	tx       *oncemq.Tx
	delivery *oncemq.Delivery
	steps    chan []string
	failed   bool // OnError has reported its outcome
}

func driveGo() {
	var w *goWorker
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch words := strings.Fields(lines.Text()); words[0] {
		case "consume":
			w = startGoWorker(parseSettings(words[1:]))
		case "produce":
			if err := produce(parseSettings(words[1:])); err != nil {
				fmt.Printf("stopped %q\n", err)
			} else {
				fmt.Println("stopped")
			}
		case "connected":
			fmt.Println("connected", w.client.Load().IsConnected())
		case "stop":
			w.stop()
		case "interrupt":
			w.stop()
			w.interrupt()
		case "late":
			if w.attempt(words[1]).send(context.Background(), words[2], oncemq.NewText(words[3])) == nil {
				fmt.Println("late accepted")
			} else {
				fmt.Println("late refused")
			}
		default:
			w.attempt(words[0]).steps <- words[1:]
		}
	}
}

func parseSettings(words []string) map[string]string {
	settings := map[string]string{}
	for _, word := range words {
		name, value, _ := strings.Cut(word, "=")
		settings[name] = value
	}
	return settings
}

func dial(ctx context.Context, settings map[string]string) (*oncemq.Client, error) {
	return oncemq.Dial(ctx, "amqp://"+settings["nodes"], &oncemq.Config{
		Credentials: oncemq.Credentials{User: settings["user"], Password: settings["password"]},
		Name:        settings["name"],
		IdleTimeout: 2 * millis(settings["heartbeat"]),
		Failover:    oncemq.Failover{Silence: millis(settings["silence"])},
	})
}

func produce(settings map[string]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(millis(settings["timeout"]), time.Hour))
	defer cancel()
	client, err := dial(ctx, settings)
	if err != nil {
		return err
	}
	errs := make([]error, number(settings["count"]))
	var sends sync.WaitGroup
	for i := range errs {
		sends.Go(func() { errs[i] = sendText(ctx, client, fmt.Sprint(settings["to"], i)) })
	}
	sends.Wait()
	return errors.Join(append(errs, client.Close(ctx))...)
}

func sendText(ctx context.Context, client *oncemq.Client, address string) error {
	session, err := client.OpenSession(ctx, nil)
	if err != nil {
		return err
	}
	sender, err := session.Sender(ctx, address)
	if err != nil {
		return err
	}
	return sender.Send(ctx, oncemq.NewText("text"))
}

func startGoWorker(settings map[string]string) *goWorker {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	w := &goWorker{settings: settings, stop: stop}
	w.commits, w.interrupt = context.WithCancel(context.Background())
	result := make(chan error)
	go func() { result <- w.consume(ctx) }()
	go func() {
		defer stop()
		select {
		case err := <-result:
			sayStopped(ctx, err)
		case <-ctx.Done():
			fmt.Println("stopping")
			sayStopped(ctx, <-result)
		}
	}()
	return w
}

func sayStopped(ctx context.Context, err error) {
	_, refused := errors.AsType[*oncemq.Error](err)
	switch {
	case err != nil && errors.Is(err, context.Cause(ctx)):
		fmt.Println("stopped")
	case refused, errors.Is(err, oncemq.ErrCredentials):
		fmt.Printf("stopped %q\n", err)
	default:
		panic(err) // a program could not tell this error from an outage
	}
}

func (w *goWorker) consume(ctx context.Context) error {
	client, err := dial(ctx, w.settings)
	if err != nil {
		return err
	}
	w.client.Store(client)
	opts := &oncemq.ConsumeOptions{
		Workers: number(w.settings["workers"]), Prefetch: number(w.settings["prefetch"]),
		HandlerTimeout: millis(w.settings["handler-timeout"]), ShutdownGrace: millis(w.settings["grace"]),
		Selector: w.settings["selector"], OnError: w.report, OnSubscribed: func() { fmt.Println("subscribed") },
	}
	if name := w.settings["subscription"]; name != "" {
		opts.Subscription = &oncemq.Subscription{Name: name, Durable: true, Shared: true, Global: true}
	}
	from := w.settings["from"]
	if w.settings["listen"] == "true" {
		from = "topic://" + from
		opts.NotDurable = true
	}
	if w.settings["reply"] == "true" {
		err = oncemq.ReplyWith(ctx, client, from, opts, w.respond)
	} else {
		err = oncemq.ConsumeWith(ctx, client, from, opts, w.handle)
	}
	for id := range w.attempts.Range {
		if !w.attempt(id).failed { // Consume reports a commit by reporting no error
			fmt.Println("outcome", id, committed)
		}
	}
	closing, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	_ = client.Close(closing) // some scenarios leave no node to answer
	return err
}

func (w *goWorker) attempt(id any) *goAttempt {
	value, _ := w.attempts.Load(id)
	a, _ := value.(*goAttempt)
	return a
}

func (w *goWorker) report(e *oncemq.ConsumeError) {
	fmt.Printf("error %q\n", e)
	if e.Delivery != nil && !e.Committed && !strings.Contains(e.Error(), "still running, and waits") {
		if a := w.attempt(fmt.Sprintf("%p", e.Delivery)); a != nil { // or else it was given to no handler
			a.failed = true
			fmt.Println("outcome", a.id, outcomeOf(e))
		}
	}
}

func outcomeOf(err error) string {
	switch {
	case err == nil:
		return committed
	case errors.Is(err, oncemq.ErrOutcomeUnknown):
		return unknown
	}
	return rolledBack
}

func (w *goWorker) handle(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) error {
	a := &goAttempt{id: fmt.Sprintf("%p", d), tx: tx, delivery: d, steps: make(chan []string, 2*burst)}
	w.attempts.Store(a.id, a)
	fmt.Println("handling", a.id, labelOf(d), d.DeliveryCount(), d.Redelivered())
	for step := <-a.steps; step[0] != "return"; step = <-a.steps {
		if err := w.perform(ctx, a, step[0], step[1:]); err != nil {
			return err
		}
	}
	return nil
}

func (w *goWorker) respond(ctx context.Context, tx *oncemq.Tx, d *oncemq.Delivery) (*oncemq.Message, error) {
	return oncemq.NewText("done"), w.handle(ctx, tx, d)
}

func (w *goWorker) perform(ctx context.Context, a *goAttempt, step string, args []string) error {
	switch step {
	case "send", "post":
		return a.send(ctx, args[0], oncemq.NewText(args[1]))
	case "resend":
		a.delivery.Message.DeliveryDelay = millis(args[1])
		return a.send(ctx, args[0], a.delivery.Message)
	case "resend-alone":
		sender, err := a.tx.Session().Sender(ctx, args[0])
		if err != nil {
			return err
		}
		return sender.Send(ctx, a.delivery.Message)
	case "commit":
		err := a.tx.Commit(w.commits)
		fmt.Println("outcome", a.id, outcomeOf(err))
		if err != nil {
			return errors.New("the commit failed") // Consume must not depend on the handler to pass the outcome on
		}
	case "rollback":
		return a.tx.Rollback(ctx)
	case "ping":
		fmt.Println("pong", a.id)
	case "block":
		cluster.Hold(millis(args[0]))
	case "await-cancel":
		<-ctx.Done()
		return errors.New("gave up: " + ctx.Err().Error())
	case "await-loss":
		<-ctx.Done()
	case "run-child":
		return exec.Command("true").Run()
	case "leave-child":
		return exec.Command("sleep", "600").Start()
	case "fail":
		return errors.New(args[0])
	case "panic":
		panic(args[0])
	case "retry":
		return oncemq.RetryLater(errors.New(args[0]))
	case "retry-after":
		return fmt.Errorf("too many requests: %w", oncemq.RetryAfter(millis(args[0])))
	case "reject":
		return oncemq.Reject(errors.New(args[0]))
	case "exit":
		os.Exit(3)
	case "end-thread":
		runtime.Goexit()
	default:
		return errors.New("unknown step " + step)
	}
	return nil
}

func (a *goAttempt) send(ctx context.Context, address string, m *oncemq.Message) error {
	sender, err := a.tx.Session().Sender(ctx, address)
	if err != nil {
		return err
	}
	return a.tx.Send(ctx, sender, m)
}

// number returns 0 for a setting that is absent.
func number(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

func millis(text string) time.Duration { return time.Duration(number(text)) * time.Millisecond }
