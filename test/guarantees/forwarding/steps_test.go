package forwarding

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/cli/export"
	"github.com/oncemq/oncemq/internal/message/forward"
)

// actions are what can happen to a chain's message. One that is not possible now does nothing. Those that keep a TTL
// are listed twice, because all others end it.
var actions = []func(*chain){
	(*chain).move, (*chain).retry, (*chain).reject, (*chain).evict, (*chain).expire, (*chain).fail,
	(*chain).bridge, (*chain).bridge, (*chain).export, (*chain).export, (*chain).record, (*chain).replay,
}

// died follows the message through a step within its cluster.
func (c *chain) died(step forward.Step, reason string, to place) {
	c.want.apply(step, c.at, reason, 0)
	c.arrive(to)
	c.checkStored()
}

func (c *chain) move() {
	from, to := c.at, c.choose(c.at.site, c.at)
	name := pick(c.rng, "move", "copy")
	c.note(name, to)
	messages, incarnation := from.browse(c.ctx)
	from.call(c.ctx, "POST", adminapi.Move{
		Incarnation: incarnation, Positions: []uint64{messages[0].Position}, To: to.queue, Keep: name == "copy",
	}, "queues", from.queue, "move")
	if name == "copy" {
		c.arrive(from)
		c.checkStored()
		from.purge(c.ctx)
	}
	c.died(forward.Move, "moved", to)
}

func (c *chain) retry() {
	to := place{c.at.site, c.want.retryQueue()}
	if to.queue == "" || to == c.at {
		return
	}
	c.create(to)
	c.note("retry", to)
	c.at.call(c.ctx, "POST", adminapi.Retry{Limit: 1}, "queues", c.at.queue, "retry")
	c.died(forward.Move, "moved", to)
}

func (c *chain) reject() {
	if c.want.due.isSet() {
		return
	}
	to := c.choose(c.at.site, c.at)
	reason := pick(c.rng, "rejected", "max-failures")
	c.note(reason, to)
	defer c.at.setPolicy(c.ctx, adminapi.Settings{"dead-letter-address": to.queue, "max-failures": 1})()
	c.at.consume(c.ctx, func(d *oncemq.Delivery) error {
		if reason == "rejected" {
			return d.Reject(c.ctx, strings.Repeat("ü", c.rng.IntN(200)))
		}
		return d.Modify(c.ctx, oncemq.Modification{Failed: true})
	})
	c.died(forward.DeadLetter, reason, to)
}

func (c *chain) evict() {
	to := c.choose(c.at.site, c.at)
	if c.want.closesLoop(to.queue) {
		return
	}
	c.note("eviction", to)
	defer c.at.setPolicy(c.ctx, adminapi.Settings{
		"dead-letter-address": to.queue, "max-messages": 1, "when-full": "dead-letter",
	})()
	goClient{}.send(c.ctx, c.at, &oncemq.Message{Priority: 9})
	c.at.purge(c.ctx)
	c.died(forward.DeadLetter, "queue-full", to)
}

func (c *chain) expire() {
	to := c.choose(c.at.site, c.at)
	if c.want.closesLoop(to.queue) {
		return
	}
	c.note("expiry", to)
	defer c.at.setPolicy(c.ctx, adminapi.Settings{"expiry-address": to.queue, "max-ttl": 1})()
	c.died(forward.Expire, "expired", to)
}

// replay takes the message through its queue's history.
func (c *chain) replay() {
	from, to := c.at, c.choose(c.at.site)
	c.note("replay", to)
	defer from.setPolicy(c.ctx, adminapi.Settings{"history": time.Hour.Milliseconds()})()
	if c.want.due.isSet() {
		from.purge(c.ctx)
	} else {
		from.consume(c.ctx, func(d *oncemq.Delivery) error { return d.Accept(c.ctx) })
	}
	c.want.replay = fmt.Sprint("step-", len(c.story))
	request := adminapi.ReplayRequest{
		Name: c.want.replay, To: to.queue, Reasons: []string{"consumed", "purged"}, SameWork: true,
	}
	request.Partial = true // its history was off until now
	c.equal("the copies", must(from.api.Replay(c.ctx, from.queue, request, func(adminapi.ReplayReport) {})).Sent,
		uint64(1))
	c.want.apply(forward.Replay, from, "replayed", 0)
	c.arrive(to)
	c.checkStored()
}

// fail lets a consumer return the message with an annotation.
func (c *chain) fail() {
	if c.want.due.isSet() {
		return
	}
	c.note("failure", c.at)
	c.want.failures++
	c.want.note = fmt.Sprint("note ", len(c.story))
	c.at.consume(c.ctx, func(d *oncemq.Delivery) error {
		return d.Modify(c.ctx, oncemq.Modification{Failed: true, Annotations: map[string]any{noteAnnotation: c.want.note}})
	})
}

func (c *chain) bridge() {
	if c.want.due.isSet() {
		return
	}
	from := c.at
	var way way
	if back := pick(c.rng, append(c.want.via, from)...); back != from {
		way.entry, way.end = back, back
	} else {
		way = c.openWay(from)
	}
	host := pick(c.rng, from.site, way.entry.site)
	isLoop := slices.Contains(c.want.path, from) || slices.Contains(c.want.path, way.entry)
	var deadLetters place
	if isLoop {
		deadLetters = c.choose(from.site, from)
		defer from.setPolicy(c.ctx, adminapi.Settings{"dead-letter-address": deadLetters.queue})()
	}
	c.note("bridge", way.entry)
	name := fmt.Sprint(c.name, "-", len(c.story))
	start := time.Now()
	host.call(c.ctx, "PUT", adminapi.BridgeSpec{From: from.seenFrom(host), To: way.entry.seenFrom(host)}, "bridges", name)
	if isLoop {
		c.note("loop", deadLetters)
		c.died(forward.DeadLetter, "rejected", deadLetters)
	} else {
		c.arrive(way.end)
		c.want.apply(forward.Bridge, from, "", time.Since(start))
		c.follow(way)
	}
	host.call(c.ctx, "DELETE", nil, "bridges", name)
	c.await("the bridge is removed", func() bool {
		status, _ := host.request(c.ctx, "GET", adminapi.Path("bridges", name), nil)
		return status == http.StatusNotFound
	})
	c.closeWay(way)
}

// record takes the message into its queue's history, and out again through an export.
func (c *chain) record() {
	from := c.at
	removePolicy := from.setPolicy(c.ctx, adminapi.Settings{"history": time.Hour.Milliseconds()})
	if c.want.due.isSet() || c.rng.IntN(2) == 0 {
		c.want.recorded = "purged"
		from.purge(c.ctx)
	} else {
		c.want.recorded = "consumed"
		from.consume(c.ctx, func(d *oncemq.Delivery) error { return d.Accept(c.ctx) })
	}
	history := place{from.site, "$history." + from.queue}
	c.note("history", history)
	c.died(forward.History, "", history)
	c.at = from
	c.exportFrom(history, removePolicy)
}

func (c *chain) export() { c.exportFrom(c.at, func() { c.at.purge(c.ctx) }) }

// exportFrom exports the message from its queue or that queue's history, calls remove, and imports it somewhere.
func (c *chain) exportFrom(source place, remove func()) {
	var file bytes.Buffer
	must(export.Export(c.ctx, c.at.api, adminapi.Browse{Queue: source.queue}, &file))
	remove()
	way := c.openWay()
	c.note("export", way.entry)
	c.want.apply(forward.Export, c.at, "", 0)
	isNew := !slices.Contains(c.want.via, way.entry)
	options := export.ImportOptions{SkipDuplicates: isNew && c.rng.IntN(2) == 0}
	start := time.Now()
	must(export.Import(c.ctx, way.entry.client, way.entry.queue, &file, options, nil))
	// As over a bridge, time on the line is not counted. Both clocks are read in whole ms.
	c.want.expires = c.want.expires.widened(time.Since(start) + time.Millisecond)
	c.arrive(way.end)
	c.follow(way)
	c.closeWay(way)
}

// way leads from the address to which a message is sent to the queue that stores it. routes has the sources of the
// routes in between.
type way struct {
	entry, end place
	routes     []place
	// copies is set if the first route copies.
	copies bool
}

// openWay chooses a way that avoids the given places, and defines its routes.
func (c *chain) openWay(avoid ...place) (w way) {
	w.entry = c.choose(pick(c.rng, c.sites...), avoid...)
	count := pick(c.rng, 0, 0, 0, 1, 1, 2)
	w.copies = count > 0 && c.rng.IntN(2) == 0
	if w.copies { // the copy would be a duplicate at this queue, so the chain must not come back to it
		w.entry.queue = fmt.Sprint(c.name, "-original-", len(c.story))
		c.create(w.entry)
	}
	w.end = w.entry
	for range count {
		from := w.end
		w.routes = append(w.routes, from)
		w.end = c.choose(from.site, slices.Concat(avoid, w.routes)...)
		spec := map[string]any{"from": from.queue, "to": w.end.queue, "copy": w.copies && from == w.entry}
		from.call(c.ctx, "PUT", spec, "routes", from.queue)
	}
	return w
}

// follow checks a message that has arrived at the end of a way.
func (c *chain) follow(w way) {
	for _, from := range w.routes {
		c.note("route", w.end)
		c.want.apply(forward.Route, from, "", 0)
	}
	if w.copies {
		c.want.via = slices.DeleteFunc(c.want.via, func(p place) bool { return p == w.entry })
	}
	c.checkStored()
}

func (c *chain) closeWay(w way) {
	for _, from := range w.routes {
		from.call(c.ctx, "DELETE", nil, "routes", from.queue)
	}
	if w.copies {
		w.entry.purge(c.ctx)
	}
}
