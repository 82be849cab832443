//go:build linux

package guides

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/testing/testkit"
	"github.com/oncemq/oncemq/test/harness/cluster"
	"github.com/oncemq/oncemq/test/harness/manual"
)

// plantedBugs has the code that is put at the start of methods of the state machine. $BUG selects one at run time.
var plantedBugs = map[string]string{
	`\*senderTable\) changeSend`: `if planted == "command" && poisoned(c.Message) { panic("planted") }`,
	`\*admission\) expireFor`:    `if planted == "timer" { panic("planted") }`,
	`\*jobs\) clean`: `if planted == "job" && s.address.name == "junk" {
		if jb.entry.jobsPending { panic("planted") }
		return false
	}`,
}

const plantedSwitch = `package state
import ("bytes"; "os")
var planted = os.Getenv("BUG")
func poisoned(message []byte) bool { return bytes.Contains(message, []byte("poison")) }
`

// buildPlanted returns a binary with plantedBugs.
func buildPlanted(t *testing.T) string {
	state, dir := root+"/internal/broker/state/", root+"/.cache/planted/"
	check(os.MkdirAll(dir, 0o755))
	replaced := map[string]string{}
	replace := func(name, text string) {
		check(os.WriteFile(dir+name, []byte(text), 0o600))
		replaced[state+name] = dir + name
	}
	for method, bug := range plantedBugs {
		start := regexp.MustCompile(method + `\(.*\{\n`)
		for _, path := range must(filepath.Glob(state + "*.go")) {
			if text := fileText(path); start.MatchString(text) {
				replace(filepath.Base(path), start.ReplaceAllString(text, "${0}"+bug+"\n"))
			}
		}
	}
	if len(replaced) != len(plantedBugs) {
		t.Fatalf("each bug needs its method, in a file of its own; found %v", replaced)
	}
	replace("planted.go", plantedSwitch)
	check(os.WriteFile(dir+"overlay.json", must(json.Marshal(map[string]any{"Replace": replaced})), 0o600))
	return must(cluster.BuildWith("-overlay", dir+"overlay.json"))
}

// stopAtBug fills the tutorial's cluster while mq1 is down, so that the choice of the node matters, and triggers $BUG.
const stopAtBug = `
oncemq grant set shop '#=send,consume,create'
for queue in junk copies bridged; do oncemq queue create $queue; done
oncemq queue pause junk
oncemq topic create prices.eu
oncemq policy set prices.eu max-messages=25
oncemq route add copy --from orders --to copies --copy
oncemq bridge add feed --from prices.eu --to bridged
oncemq bridge pause feed
kill ${pid[1]}; wait ${pid[1]}
mkfifo filled; "$TEST_BINARY" fill-ledger > filled & read < filled
if [ $BUG = job ]; then oncemq queue purge junk --yes & fi
eventually grep -q 'applying an entry panicked.*planted.*broker/state' mq2.log mq3.log
kill -9 $(jobs -p) || true; wait
`

const chooseBest = `
best=$(for n in 1 2 3; do
	{ oncemq fsck mq$n || true; } | sed -n "s/^end:.* term \(.*\), entry \(.*\)/\1 \2 mq$n/p"
done | sort -k1,1n -k2,2n | tail -1 | cut -d' ' -f3)
`

func TestEveryConfirmedMessageComesBackAfterABug(t *testing.T) {
	testkit.LongOnly(t)
	t.Setenv("PATH", filepath.Dir(buildPlanted(t))+":"+os.Getenv("PATH"))
	steps := must(manual.Read(root, recovery)).In("sh")[1:]
	skip := steps[1].Code + `grep 'command Send of client "till-9" (user "shop")' skip.txt
		while grep -q '^repeat' skip.txt; do ` + steps[1].Code + `done
		for n in 1 2 3; do oncemq serve -c mq$n.yaml >> mq$n.log 2>&1 & done
		for n in 1 2 3; do oncemq check ready -c mq$n.yaml --wait 2m; done
		`
	move := `says 'background work.*exit 1' oncemq recover skip --data $best
		says 'prepared transaction "sale-1"' oncemq def export --data $best
		` + steps[2].Code + "{\n" + steps[3].Code + `} > import.txt
		"$TEST_BINARY" subscribe-wildcard
		sed -n 's/^  then run: //p' import.txt | sh -e
		grep 'oncemq def apply rescued/limits.yaml' import.txt
		grep 'max-messages: 25' rescued/limits.yaml
		says 'has messages already.*exit 1' sh rescued/import.sh
		says '"paused":true' oncemq queue info junk -o json
		`
	for bug, remedy := range map[string]string{"command": skip, "timer": move, "job": move} {
		t.Run(bug, func(t *testing.T) {
			enter(t)
			t.Setenv("BUG", bug)
			t.Log(sh(t, guide(threeNodes)+stopAtBug+steps[0].Code+chooseBest+remedy+`
				says '"delayed":1,' oncemq queue info orders -o json
				says 'tomorrow' oncemq msg export orders
				says 'scheduled' oncemq msg export prices.eu
				says paused oncemq bridge ls
				oncemq bridge resume feed
				"$TEST_BINARY" check-ledger`))
		})
	}
}

// revertVolume lets mq1 forget 20 orders that it has confirmed with mq3, and form a majority with the lagging mq2.
const revertVolume = `
order() { oncemq msg send orders "$1" -c mq$2.yaml; }
oncemq cluster transfer mq3
kill -9 ${pid[2]}; wait ${pid[2]} || true
kill -STOP ${pid[1]}; cp -a mq1 earlier; kill -CONT ${pid[1]}
for i in $(seq 20); do order "confirmed $i" 3; done
kill -9 $(jobs -p); wait
rm -r mq1; mv earlier mq1
for n in 1 2; do oncemq serve -c mq$n.yaml >> mq$n.log 2>&1 & done
oncemq check ready -c mq1.yaml --wait 2m
order later 1
oncemq serve -c mq3.yaml >> mq3.log 2>&1 &
oncemq check ready -c mq3.yaml --wait 2m
says 'discarded-1 and its alarm stay' oncemq recover clear-alarm --data mq3
says 'discarded-1 may hold the only copy.*exit [12]' oncemq check node -c mq3.yaml
`

func TestMessagesOfAContradictedNodeAreRescued(t *testing.T) {
	enter(t)
	runbook := must(manual.Read(root, recovery)).In("sh")[5].Code
	t.Log(sh(t, guide(threeNodes)+revertVolume+runbook+`
		test -n "$since"
		says '[^0-9]0 messages of queue' oncemq msg export orders --data mq3.discarded --since 2099-01-01T00:00:00Z
		says '^20.exit 0' sh -c 'oncemq msg export rescued.orders 2>/dev/null | grep -c "confirmed [0-9]"'`))
}

// A ledgerPlace is a queue, or a client's durable subscription, with the bodies that it must deliver in this order.
type ledgerPlace struct {
	address, client, selector string
	bodies                    []string
}

// ledger is what fillLedger leaves. Its subscriptions all have the same name.
var ledger = map[string]ledgerPlace{
	"orders":   {address: "orders", bodies: series("order", 2, 300)},
	"dead":     {address: "DLQ.orders", bodies: series("order", 1, 2)},
	"routed":   {address: "copies", bodies: series("order", 0, 300)},
	"odd name": {address: "-it's $HOME/x", bodies: series("odd", 0, 3)},
	"bridged":  {address: "bridged", bodies: series("price", 0, 20)},
	"ahead":    {address: "topic://prices.eu", client: "a", bodies: series("price", 2, 20)},
	"selected": {address: "topic://prices.eu", client: "b", selector: "n < 10", bodies: series("price", 0, 10)},
	"wildcard": {address: "topic://prices.*", client: "c", bodies: series("price", 0, 20)},
}

func series(prefix string, from, to int) (bodies []string) {
	for i := from; i < to; i++ {
		bodies = append(bodies, fmt.Sprint(prefix, i))
	}
	return bodies
}

func shopSession(client string) (*oncemq.Client, *oncemq.Session) {
	who := oncemq.Credentials{User: "shop", Password: strings.TrimSpace(fileText("shop.password"))}
	config := &oncemq.Config{CAFile: "ca.pem", Credentials: who, ClientID: client}
	c := must(oncemq.Dial(ctx, "amqps://127.0.0.2,127.0.0.3", config))
	return c, must(c.OpenSession(ctx, nil))
}

// open connects under the same client ID each time, so that a new process gets what an earlier one has held.
func (p ledgerPlace) open() (*oncemq.Client, *oncemq.Receiver) {
	c, s := shopSession("reader-" + p.client)
	options := &oncemq.ReceiverOptions{Selector: p.selector}
	if p.client != "" {
		options.Subscription = &oncemq.Subscription{Name: "till", Durable: true}
	}
	return c, must(s.NewReceiver(ctx, p.address, options))
}

func (p ledgerPlace) subscribe() {
	c, _ := p.open()
	check(c.Close(ctx))
}

// fillLedger prints a line once all is confirmed. It holds its unacknowledged deliveries until it is killed.
func fillLedger() {
	ledger["selected"].subscribe()
	ledger["wildcard"].subscribe()
	_, prices := ledger["ahead"].open()
	_, orders := ledger["orders"].open()
	_, s := shopSession("till-9")
	send := func(address string, m *oncemq.Message) error { return must(s.Sender(ctx, address)).Send(ctx, m) }
	for address, bodies := range map[string][]string{
		"orders": series("order", 0, 300), "prices.eu": series("price", 0, 20), "junk": series("junk", 0, 5),
		ledger["odd name"].address: ledger["odd name"].bodies,
	} {
		for n, body := range bodies {
			check(send(address, &oncemq.Message{Value: body, Properties: map[string]any{"n": int64(n)}}))
		}
	}
	check(send("orders", &oncemq.Message{Value: "tomorrow", DeliveryDelay: 24 * time.Hour}))
	whenDue := map[string]any{"x-opt-oncemq-publish-when-due": true}
	check(send("prices.eu", &oncemq.Message{Value: "scheduled", DeliveryDelay: 24 * time.Hour, Annotations: whenDue}))
	for _, from := range []*oncemq.Receiver{orders, prices, prices} {
		check(must(from.Receive(ctx)).Accept(ctx))
	}
	check(must(orders.Receive(ctx)).Reject(ctx, "sold out"))
	must(orders.Receive(ctx))
	must(prices.Receive(ctx))
	tx := must(s.Begin(ctx))
	check(tx.Send(ctx, must(s.Sender(ctx, "orders")), oncemq.NewText("undecided")))
	check(tx.Prepare(ctx, "sale-1"))
	fmt.Println()
	_ = send("quotes", &oncemq.Message{Value: "poison", TTL: time.Second}) // the nodes may stop before they answer
	cluster.Hold(time.Hour)
}

func checkLedger() {
	total := 0
	for name, place := range ledger {
		c, r := place.open()
		var got []string
		for range place.bodies {
			patient, cancel := context.WithTimeout(ctx, testkit.Patience)
			d, err := r.Receive(patient)
			cancel()
			if err != nil {
				break
			}
			got = append(got, fmt.Sprint(d.Message.Value))
			check(d.Accept(ctx))
		}
		if _, err := r.ReceiveNoWait(ctx); !errors.Is(err, oncemq.ErrNoMessage) || !slices.Equal(got, place.bodies) {
			panic(fmt.Sprintf("%s has %q, and then %v; want %q", name, got, err, place.bodies))
		}
		check(c.Close(ctx))
		total += len(got)
	}
	fmt.Printf("ledger: %d messages in %d places, each once and in order\n", total, len(ledger))
}

func TestForcedRecoveryKeepsWhatWasConfirmedAfterANodesRemoval(t *testing.T) {
	testkit.LongOnly(t)
	enter(t)
	sh(t, `
for n in 1 2 3; do
  oncemq serve --dev --node $n --data n$n --peers 1=127.0.0.1:5673,2=127.0.0.2:5673,3=127.0.0.3:5673 \
    --listen 127.0.0.$n:5672 --admin 127.0.0.$n:8161 --disk-reserve 16MiB > n$n.log 2>&1 &
  pid[$n]=$!
done
oncemq check cluster --wait 2m
oncemq check ready --admin 127.0.0.3:8161 --wait 2m
oncemq queue create orders
oncemq msg send orders pears
# A client of node 3 holds the message, until the removal frees it.
exec 3<> /dev/tcp/127.0.0.3/5672
printf 'CONNECT\naccept-version:1.2\nhost:mq\n\n\0SUBSCRIBE\nid:1\ndestination:/queue/orders\nack:client\n\n\0' >&3
grep -qa MESSAGE <&3
oncemq cluster remove 2 3 --yes
wait ${pid[2]} ${pid[3]} || true
eventually says 'pears.*exit 0' oncemq msg recv orders --limit 1
eventually says '^0' oncemq msg count orders
kill -9 ${pid[1]}
wait
oncemq recover --force-new-cluster --yes --data n1
says 'queues, 0 messages' oncemq fsck n1
`)
}
