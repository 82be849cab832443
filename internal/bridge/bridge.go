// Package bridge moves messages from a source to a target, as a client of both. Like package client, on which it is
// built, it does no I/O, reads no clock and starts no goroutine, and is not safe for concurrent use. Package host
// drives it with sockets, and the simulator drives it without.
//
// A [Bridge] works in runs. A run connects to both ends, claims them, and moves messages until anything fails. The next
// run relies on nothing but what the two ends have stored, so it may be on another node.
// internal/bridge/README.md explains why no message is lost or repeated.
package bridge

import (
	"errors"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/budget"
	"github.com/oncemq/oncemq/internal/client"
	"github.com/oncemq/oncemq/internal/protocol/amqp"
	"github.com/oncemq/oncemq/internal/protocol/amqp/engine"
)

// Side is one end of a bridge.
type Side int

// The sides.
const (
	Source Side = iota
	Target
)

// String returns "source" or "target".
func (s Side) String() string { return [...]string{"source", "target"}[s] }

// Config describes one revision of a bridge.
type Config struct {
	state.BridgeInfo
	// Local is the address that stands for this node, for the ends that are in its cluster.
	Local string
	// Mechanisms returns the SASL mechanisms for one connection to the other broker. It may be nil.
	Mechanisms func() []engine.SASLMechanism
	// Runs numbers the runs of all bridges on this node.
	Runs *Runs
	// Hold is charged with the messages in flight, and must ask for a Step when it is woken. FairShare returns the bytes
	// at which the bridge's credit aims. Both may be nil.
	Hold      *budget.Hold
	FairShare func() int64
	// ClusterTime converts a time of this node's clock to the cluster's. It may be nil.
	ClusterTime func(time.Time) time.Time
	// Seed should be random.
	Seed uint64
}

// Outdated reports whether the bridge has changed since c was made, so that it must start over. A new feature level can
// change it without a revision.
func (c *Config) Outdated(now *state.BridgeInfo) bool {
	return now.Revision != c.Revision || now.Key.IsZero() != c.Key.IsZero() || now.StoresAttempts != c.StoresAttempts
}

// End returns the configuration of one side.
func (c *Config) End(s Side) *command.BridgeEnd { return [...]*command.BridgeEnd{&c.From, &c.To}[s] }

// The waits between attempts: of a run after a failure, and of a message after a refusal.
const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// stopTime is how long a bridge that is stopping waits for the messages in flight.
const stopTime = 2 * time.Second

// Bridge is one revision of a bridge on the node that runs it. After creating it, after every call on one of its
// clients and at its Deadline, call Step.
type Bridge struct {
	cfg    Config
	rng    *rand.Rand
	status Status
	// goal is the state to reach once the ends agree on what has crossed, or BridgeRunning to move messages.
	goal     command.BridgeState
	run      *run // nil between runs
	failures int  // of runs, since one has moved a message
	retryAt  time.Time
	stopBy   time.Time // set by Stop
	done     bool
	// size estimates the size of the next messages in bytes.
	size int
	// singly is how many more messages are taken from the source, and sent to the target, one at a time: see failure.go.
	singly  [2]int
	userIDs userIDs
	// countRefused is set if Artemis does not tell the bridge how many messages the source has.
	countRefused bool
	// limitRefused is set if asking Artemis for its delivery limit has ended a run.
	limitRefused bool
	unsafeSource bool                   // the last run has ended with errNoRedelivery
	attempts     command.BridgeAttempts // see attempts.go
}

// New returns a bridge whose state in cfg is active.
func New(cfg Config) *Bridge {
	b := &Bridge{cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0)), goal: command.BridgeRunning, size: 1 << 20}
	b.status = Status{State: cfg.State, Peer: cfg.Peer}
	switch cfg.State {
	case command.BridgePausing:
		b.goal = command.BridgePaused
	case command.BridgeRemoving:
		b.goal = command.BridgeRemoved
	default:
		b.status.State = command.BridgeConnecting
	}
	return b
}

// Client returns the client of one side, which the caller connects as package client describes, except that Step takes
// its events and calls its Tick. It is nil between runs, and each run has new ones.
func (b *Bridge) Client(s Side) *client.Client {
	if b.run == nil {
		return nil
	}
	return b.run.clients[s]
}

// Step does all work that is possible at now.
func (b *Bridge) Step(now time.Time) {
	if b.run == nil && !b.done && !now.Before(b.retryAt) {
		b.run = newRun(b, now)
		b.status.Run = b.run.number
		b.status.Attempt = command.NoAttempt
	}
	if b.run == nil {
		return
	}
	over, err := b.run.step(now)
	if stopping := !b.stopBy.IsZero(); over || err != nil || (stopping && !now.Before(b.stopBy)) {
		b.endRun(err, now)
		b.done = b.done || stopping
	}
}

// endRun drops the current run, and decides what follows. err is nil if it has done its work.
func (b *Bridge) endRun(err error, now time.Time) {
	r := b.run
	b.run, b.retryAt = nil, now
	if b.cfg.Hold != nil {
		b.cfg.Hold.Close()
	}
	b.unsafeSource = errors.Is(err, errNoRedelivery)
	removing := b.goal == command.BridgeRemoved
	nothingToCleanUp := !b.cfg.InDoubt && !b.cfg.RemoteEnd && b.status.Peer == b.cfg.Peer
	switch {
	case !b.stopBy.IsZero():
		return
	case err == nil && r.moves: // the source is empty, and one more run makes sure that it has all acknowledgements
		b.goal = command.BridgeDone
		if r.peers[Source].isClassic() {
			b.note(b.status.State, errUnconfirmed)
		} else if !r.peers[Source].oncemq && r.management == nil && !b.cfg.From.Topic {
			b.note(b.status.State, errUncounted)
		}
		return
	case err == nil, removing && (nothingToCleanUp || r.neverBegan(err)):
		b.status.State, b.done = b.goal, true
		return
	case !removing && (refusedWith(err, amqp.ErrCondBridgeDiverged) || errors.Is(err, errOtherCluster)),
		errors.Is(err, errUndeliverable), errors.Is(err, errLastDelivery), errors.Is(err, errNoAttemptLeft):
		b.status.State, b.done = command.BridgeHalted, true
	case r.refused, b.unsafeSource:
		b.note(command.BridgeBlocked, nil)
	default:
		b.note(command.BridgeConnecting, nil)
	}
	b.note(b.status.State, err)
	b.retryAt = now.Add(b.backoff(b.failures))
	b.failures++
}

// backoff returns a random wait that doubles with the number of failures.
func (b *Bridge) backoff(failures int) time.Duration {
	d := min(maxBackoff, minBackoff<<min(failures, 10))
	return d/2 + time.Duration(b.rng.Int64N(int64(d/2)))
}

// maxError limits the text of an error in bytes, because another broker may have written it.
const maxError = 500

// note records what the bridge is doing, unless it is being paused or removed, and err unless it is nil.
func (b *Bridge) note(state command.BridgeState, err error) {
	if b.status.State < command.BridgePausing {
		b.status.State = state
	}
	if err != nil {
		b.status.Error = oneLine(strings.ReplaceAll(err.Error(), "oncemq: ", ""))
	}
}

// oneLine shortens an error's text, which may be another broker's stack trace.
func oneLine(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	return strings.ToValidUTF8(text[:min(len(text), maxError)], "?")
}

// Deadline returns when Step must be called next, or the zero time once the bridge is done.
func (b *Bridge) Deadline() time.Time {
	switch {
	case b.done:
		return time.Time{}
	case b.run == nil:
		return b.retryAt
	}
	return earliest(b.run.deadline(), b.stopBy)
}

// earliest returns the earlier of two times, of which a zero one does not count.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// Stop makes the bridge finish the messages in flight, which spares another kind of broker their duplicates.
func (b *Bridge) Stop(now time.Time) {
	if b.stopBy.IsZero() {
		b.stopBy, b.done = now.Add(stopTime), b.run == nil
	}
}

// Done reports whether the bridge has stopped, or has reached a state in which it does not work.
func (b *Bridge) Done() bool { return b.done }

// Status returns what the bridge is doing.
func (b *Bridge) Status() Status { return b.status }
