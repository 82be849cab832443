package bridge

import (
	"cmp"
	"errors"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
)

// This file finds out why a connected bridge moves nothing.

const (
	// blockedAfter is how long nothing must have moved before the bridge looks for a reason.
	blockedAfter = 2 * time.Second
	// silentAfter is how long an end may owe an answer before the bridge counts as blocked.
	silentAfter = 10 * time.Second
	// emptyAfter is how long a source must have had no message before it counts as empty.
	emptyAfter = 5 * time.Second
	// probeEvery is the time between two probes of an idle source. Each costs an OncemQ source a few log entries.
	probeEvery = 3 * time.Second
)

var (
	errSilent   = errors.New("it has not answered for 10 s")
	errWithheld = errors.New("source: it has messages but delivers none, so it is probably paused")
	errHeld     = errors.New("source: it has messages but delivers none: they go to another consumer, are scheduled " +
		"for later, or are in a transaction")
	errShared    = errors.New("source: it has another consumer, which may hold messages: stop that to let the bridge end")
	errUncounted = errors.New("source: it has not confirmed that it is empty: check there that no message is " +
		"scheduled, or held by another consumer")
)

// sourceErrors has the statuses that block a bridge. Read only.
var sourceErrors = map[command.SourceStatus]error{
	command.SourcePaused:    errors.New("source: it is paused: run oncemq queue resume or oncemq sub resume there"),
	command.SourceExclusive: errors.New("source: it is exclusive, and another consumer gets its messages"),
}

// probe asks an idle source whether it has messages that it does not deliver.
type probe struct {
	began time.Time
	// counting is set while the source's management address is being asked, which comes first. queue is its answer.
	counting bool
	queue    queueInfo
	drain    *client.Op // nil until then, and between probes
	// ActiveMQ gives no status, so a browser looks for a message first. seen is set if it has found one.
	browser *client.Receiver
	seen    bool
}

// watch sets the state and due, and reports whether a bridge with UntilEmpty has emptied its source.
func (p *pump) watch(now time.Time) (empty bool) {
	p.due = time.Time{}
	switch {
	case !p.reached(now, p.retryAt), !p.reached(now, p.changed.Add(blockedAfter)):
	case p.left.count > 0 && (len(p.queue) == 0 || p.queue[0].dead != nil):
		p.r.b.note(command.BridgeBlocked, p.left.err())
	case len(p.queue) == 0 && p.r.memory.paused: // the source's answers are not being read
	case len(p.queue) == 0:
		return p.watchSource(now)
	case !p.r.sender.HasCredit() && p.sent < len(p.queue): // regulate reports that
	case !p.reached(now, p.changed.Add(silentAfter)):
	case p.sent > 0:
		p.r.b.note(command.BridgeBlocked, at(Target, errSilent))
	default:
		p.r.b.note(command.BridgeBlocked, at(Source, errSilent))
	}
	return false
}

// reached reports whether a time has come, and otherwise asks for a step then.
func (p *pump) reached(now, due time.Time) bool {
	if now.Before(due) {
		p.due = earliest(p.due, due)
	}
	return !now.Before(due)
}

// watchSource is watch for a bridge that has had no message for a while.
func (p *pump) watchSource(now time.Time) (empty bool) {
	b, x := p.r.b, &p.probe
	if !p.r.peers[Source].oncemq && !p.browses() && p.r.management == nil && !b.cfg.UntilEmpty && !p.countsEarlierRuns() {
		b.note(command.BridgeRunning, nil)
		return false
	}
	if x.drain != nil && x.drain.Done() {
		if x.browser != nil {
			p.endBrowsing()
		} else {
			empty = p.judge()
			x.drain = nil
		}
	}
	switch {
	case x.counting:
		p.reached(now, x.began.Add(replyTime))
	case x.drain == nil && p.reached(now, x.began.Add(probeEvery)):
		p.startProbe(now)
	case x.drain == nil || !p.reached(now, x.began.Add(silentAfter)):
	case x.browser != nil && p.r.peers[Source].isClassic():
		// Classic never answers once it has spent the browser's credit on messages that it could not convert.
		p.endBrowsing()
		x.began = now
		p.due = now.Add(silentAfter)
	default:
		b.note(command.BridgeBlocked, at(Source, errSilent))
	}
	return empty
}

// browses reports whether the source is a queue of Artemis or ActiveMQ Classic. Other brokers may take a browser for
// a consumer.
func (p *pump) browses() bool {
	source := &p.r.peers[Source]
	isActiveMQ := source.isArtemis() || source.isClassic()
	return isActiveMQ && !p.r.b.cfg.From.Topic && !p.browserRefused
}

func (p *pump) startProbe(now time.Time) {
	r, cfg := p.r, &p.r.b.cfg
	countsAll := cfg.UntilEmpty && cfg.Selector == "" && !cfg.From.Topic
	if r.management == nil && r.peers[Source].isArtemis() && countsAll && !r.b.countRefused {
		r.management = artemisCount(r.sessions[Source], "count", cfg.From.Address)
	}
	p.probe = probe{began: now, counting: r.management != nil}
	if p.probe.counting {
		p.due = now // the next step asks
		return
	}
	p.startDrain()
	p.due = now.Add(silentAfter)
}

// count advances a probe that asks the management address. The bridge does without Artemis's answer, for which its
// user needs more permissions than to consume.
func (p *pump) count(now time.Time) error {
	r, x := p.r, &p.probe
	if !x.counting {
		return nil
	}
	answered, err := r.management.ask()
	switch {
	case answered:
		x.queue = r.management.latest
	case err == nil && (now.Sub(x.began) < replyTime || r.memory.paused):
		return nil
	case r.peers[Source].isArtemis():
		r.b.countRefused = true
		r.management = nil
	default:
		return cmp.Or(err, errNoReply)
	}
	x.counting = false
	if !x.began.Before(p.changed) {
		p.startDrain()
	}
	return nil
}

func (p *pump) startDrain() {
	receiver := p.r.receiver
	if p.browses() {
		from := client.Source{Selector: p.r.b.cfg.Selector, Browse: true}
		from.Address, from.LinkOptions = p.r.link(Source, false)
		receiver = p.r.sessions[Source].Receive(from)
		receiver.SetWindow(1)
		p.probe.browser = receiver
	}
	p.probe.drain = receiver.Drain()
}

// endBrowsing goes on to ask for the message that the browser may have seen.
func (p *pump) endBrowsing() {
	x := &p.probe
	x.seen = !x.drain.Done() || x.drain.Err() == nil
	p.browserRefused = x.browser.Err() != nil
	x.browser.Close()
	x.browser = nil
	x.drain = p.r.receiver.Drain()
}

// judge acts on the answer to a probe, unless a message has come since it began.
func (p *pump) judge() (empty bool) {
	b, x := p.r.b, &p.probe
	if x.began.Before(p.changed) || !errors.Is(x.drain.Err(), client.ErrNoMessage) {
		return false
	}
	p.noteDrained()
	value, _ := p.r.receiver.Drained().Lookup(string(amqp.PropBridge))
	number, _ := value.(uint8)
	status := command.SourceStatus(number)
	switch {
	case x.seen && p.r.peers[Source].isClassic():
		b.note(command.BridgeBlocked, errHidden)
	case x.seen:
		b.note(command.BridgeBlocked, errWithheld)
	case x.queue.messages > 0:
		b.note(command.BridgeBlocked, errHeld)
	case x.queue.consumers > 1 && b.cfg.UntilEmpty:
		b.note(command.BridgeBlocked, errShared)
	case sourceErrors[status] != nil:
		b.note(command.BridgeBlocked, sourceErrors[status])
	default:
		b.note(command.BridgeRunning, nil)
		return b.cfg.UntilEmpty && status == command.SourceEmpty && x.began.Sub(p.changed) >= emptyAfter
	}
	return false
}
