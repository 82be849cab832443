package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/cluster/diskspace"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/cluster/recovery"
	"github.com/oncemq/oncemq/internal/cluster/scrub"
	"github.com/oncemq/oncemq/internal/cluster/snapshot"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/storage/kv"
	"github.com/oncemq/oncemq/internal/storage/wal"
)

// complainEvery is how often the same fault is logged.
const complainEvery = 10 * time.Second

// Replica is one node's replica: its steps, each on a goroutine, with the directory and the
// connections. All exported methods are safe for concurrent use.
type Replica struct {
	steps
	runner *raftRunner

	dir    *datadir.Dir
	files  *kv.State // steps.state
	roster roster
	peers  *peer.Network

	shelf    snapshot.Shelf // the checkpoint that others may fetch
	fetcher  *snapshot.Fetcher
	scrubber *scrub.Scrubber
	meter    *diskspace.Meter
	watchdog diskspace.Watchdog // of the writes to the log

	damage    error               // why this node recovers and takes no part; nil: it takes part
	recovers  atomic.Bool         // the same, for any goroutine
	recoverer *recovery.Recoverer // nil unless the node recovers

	inUse  sync.RWMutex // read-locked while a backup is made
	closed bool         // the files are closed; guarded by inUse

	done     chan struct{} // closed when the node ends
	ended    chan struct{} // closed when all goroutines are gone and the files are closed
	endOnce  sync.Once
	running  atomic.Bool
	flush    atomic.Bool // flush before closing
	failure  atomic.Pointer[error]
	closeErr error // of the files; read after ended
}

// Open locks and checks the data directory, loads the state, and listens for peers; it
// starts no goroutine and takes no part in the cluster yet. Errors: those of datadir.Open,
// OpenLog, OpenState and Begin, and of the listener.
func Open(opts Options) (*Replica, error) {
	if err := opts.validate(); err != nil {
		return nil, err
	}
	r := &Replica{steps: newSteps(opts, time.Now(), cryptoRandom), done: make(chan struct{}), ended: make(chan struct{})}
	r.scrubber = scrub.New(opts.Limits.ScrubEvery, float64(opts.Limits.ScrubBytes), r.logger)
	if err := r.openDamaged(r.openFiles()); err != nil {
		return nil, errors.Join(err, r.closeFiles())
	}
	if err := r.listen(); err != nil {
		return nil, errors.Join(err, r.closeFiles())
	}
	r.runner = &raftRunner{events: r.events, clock: r.monotonic}
	r.runner.step = func() time.Duration { return r.raft(r.runner.clock, r.opts.Civil()) }
	r.events.borrow = r.runner.try
	src := &source{helper: healthy{&r.steps, r.done}, shelf: &r.shelf, inUse: &r.offers.touched, activity: opts.Activity}
	r.peers = peer.New(peer.Config{
		Stamp: r.roster.stamp(), Addresses: r.roster.fixed(), Members: r.known(), Address: r.opts.Addresses.Peer,
		Listener: r.opts.Listener, Dial: opts.Dial,
		Handler: peerHandler{r.events, r.events.add, r.events.addBounded}, Drained: r.events.run,
		Logger: r.logger, QueueBytes: opts.Limits.PeerQueueBytes,
		Source: src, FetchBytes: r.opts.Limits.FetchBytes, Security: opts.Security, Joiner: opts.Joiner,
		FetchOnly: r.damage != nil,
		Hints:     opts.PeerHints,
	})
	r.network = r.peers
	r.fetcher = &snapshot.Fetcher{Dir: r.dir, Peers: r.peers, Logger: r.logger, Applied: r.state.AppliedIndex}
	if r.damage != nil {
		r.recoverer = r.newRecoverer()
		src.helper = r.recoverer
	}
	r.starting()
	r.showDamage()
	return r, nil
}

// validate checks the options and fills in defaults.
func (o *Options) validate() error {
	if o.Node == 0 || len(o.Peers) > 0 && o.Peers[o.Node] == "" || o.Dir == "" || o.Mailbox == nil {
		return errors.New("oncemq: a replica needs Node, its address in Peers, Dir and Mailbox")
	}
	if n := len(o.Peers); n > 0 && n%2 == 0 {
		return fmt.Errorf("oncemq: a cluster of %d nodes; one, three or five are possible", n)
	}
	if o.Addresses.Peer == "" {
		o.Addresses.Peer = o.Peers[o.Node]
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	o.Version = o.Version[:min(len(o.Version), command.MaxVersion)]
	if o.Civil == nil {
		o.Civil = func() int64 { return time.Now().UnixMilli() }
	}
	o.Limits = o.Limits.withDefaults()
	return nil
}

// hasOthers says that there are nodes to recover from where the stamp can't be read: those of the list, or where there is none, those that the
// directory names.
func (o *Options) hasOthers() bool {
	return !o.SafetyOff && (len(o.Peers) > 1 || len(o.Peers) == 0 && datadir.KnowsOthers(o.FS, o.Dir, uint64(o.Node)))
}

// openFiles opens directory, log and state, and loads the machine.
func (r *Replica) openFiles() (err error) {
	o := &r.opts
	if r.dir, err = datadir.Open(datadir.Options{
		Dir: o.Dir, FS: o.FS, Node: uint64(o.Node), SafetyOff: o.SafetyOff, CheckLevel: command.CheckLevel, Recover: o.hasOthers(),
	}); err != nil {
		return err
	}
	plan, err := r.planSpace()
	if err != nil {
		return err
	}
	logOptions := wal.LogOptions{Group: group, SegmentBytes: o.Limits.SegmentBytes}
	r.roster = roster{dir: r.dir, path: o.Dir, self: o.Node, address: o.Addresses.Peer, peers: o.Peers, logger: r.logger}
	r.meter = r.openMeter(plan)
	defer r.meter.Started()
	installed, err := r.dir.Install(logOptions)
	if err != nil {
		return err
	}
	if installed != nil {
		r.logger.Info("a checkpoint was installed", "event", "snapshot.progress", "entry", installed.Index, "term",
			installed.Term, "of node", installed.Node, "bytes", installed.Bytes())
		if err := r.forgetSkips(); err != nil {
			return err
		}
	}
	r.fitRetention()
	if r.dir.Loss() != 0 {
		return nil
	}
	if err := r.openLogAndState(plan, logOptions); err != nil {
		return err
	}
	r.offers.sent = r.shelf.SentBytes
	r.offers.make, r.offers.drop, r.offers.damaged = r.makeCheckpoint, func(Offer) { r.shelf.Put(nil) }, r.damagedForOthers
	if err := r.loadSkips(); err != nil {
		return err
	}
	if err := r.load(); err != nil {
		return err
	}
	r.raised = r.dir.SetLevel
	if _, _, founded := r.decides.Cluster(); founded {
		return r.dir.SetLevel(r.decides.Level()) // a checkpoint may have brought another
	}
	return nil
}

// fitRetention lowers the default limits of the retained log to a fifth of the disk.
func (r *Replica) fitRetention() {
	if total, _ := r.dir.DiskBytes(); total > 0 {
		for _, limit := range []*int64{&r.opts.Limits.RetainBytes, &r.opts.Limits.HoldBytes} {
			if *limit == maxRetainBytes {
				*limit = min(*limit, int64(total/5))
			}
		}
	}
}

func (r *Replica) listen() (err error) {
	others := len(r.roster.elsewhere())
	if r.damage == nil {
		conf := r.configuration(r.roster.stamp())
		others = len(conf.Nodes()) - 1
	}
	if r.opts.Listener == nil && others > 0 {
		address := r.opts.Peers[r.opts.Node]
		if address == "" {
			return fmt.Errorf("oncemq: node %d is a cluster member but has no peer listener or peer address",
				r.opts.Node)
		}
		if r.opts.Listener, err = net.Listen("tcp", address); err != nil {
			return fmt.Errorf("listening for peers: %w", err)
		}
	}
	return nil
}

// Run takes part in the cluster until Stop or Close has ended it (nil) or the node can't
// go on (the error that Options.Fatal gets too; ErrEmptyDirectory comes from here). A
// cancelled ctx is Close.
func (r *Replica) Run(ctx context.Context) error {
	if r.running.Swap(true) {
		return errors.New("oncemq: the replica was run or closed before")
	}
	defer close(r.ended)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, r.end)()
	var network, loops sync.WaitGroup
	netCtx, stopNetwork := context.WithCancel(context.Background())
	network.Go(func() { r.peers.Run(netCtx) })
	asking, stopAsking := context.WithCancel(ctx)
	network.Go(func() { <-r.done; stopAsking() })
	if todo, err := r.join(asking); err == nil {
		for _, loop := range todo {
			loops.Go(func() { loop(r.done) })
		}
	} else if asking.Err() == nil {
		r.fail(err)
	} else {
		r.end()
	}
	<-r.done
	r.events.close()
	stopNetwork()
	network.Wait()
	if f := r.failure.Load(); f != nil && errors.Is(*f, ErrHung) {
		return *f // the append goroutine doesn't end, and the files can't be closed
	}
	loops.Wait()
	if r.applier != nil {
		r.home.end() // nobody answers these any more
	}
	if r.flush.Load() && r.failure.Load() == nil && r.damage == nil {
		if r.closeErr = r.state.Flush(); errors.Is(r.closeErr, storage.ErrFull) {
			r.closeErr = nil // it comes again from the log
		}
	}
	r.closeErr = errors.Join(r.closeErr, r.closeFiles())
	if f := r.failure.Load(); f != nil {
		return *f
	}
	return r.closeErr
}

// join makes what takes part in the cluster, or recovers, and returns the goroutines of that.
func (r *Replica) join(ctx context.Context) ([]func(<-chan struct{}), error) {
	if r.damage != nil {
		return []func(<-chan struct{}){withContext(r.recoverer.Run)}, nil
	}
	stamp, err := r.found(ctx)
	if err != nil {
		return nil, err
	}
	// Stream ids must rise over restarts.
	if err := r.build(stamp, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())), uint64(time.Now().UnixMicro())); err != nil {
		return nil, err
	}
	return []func(<-chan struct{}){
		r.runner.loop, r.appendLoop, r.applyLoop, r.keepLoop, withContext(r.fetchLoop), r.roomLoop,
		withContext(r.scrubLoop),
	}, nil
}

// fail ends the node for good, or so that it begins anew to recover.
func (r *Replica) fail(err error) {
	if r.failure.Load() == nil && r.damaged(err) {
		return
	}
	if !r.failure.CompareAndSwap(nil, &err) {
		return
	}
	r.logger.Error("fatal error; the node is exiting", "event", "node.failed", "error", err)
	if r.opts.Fatal != nil {
		r.opts.Fatal(err)
	}
	r.end()
}

// finish ends the node for a reason that is none to complain about.
func (r *Replica) finish(err error) {
	if r.failure.CompareAndSwap(nil, &err) {
		r.end()
	}
}

// end makes all goroutines end.
func (r *Replica) end() {
	r.endOnce.Do(func() {
		r.contact.set(true, true, r.opts.CutOff)
		close(r.done)
	})
}

// closeFiles closes what is open.
func (r *Replica) closeFiles() (err error) {
	r.inUse.Lock()
	defer r.inUse.Unlock()
	r.closed = true
	if r.state != nil {
		err = errors.Join(err, r.state.Close())
	}
	if r.log != nil {
		err = errors.Join(err, r.log.Close())
	}
	if r.recoverer != nil {
		err = errors.Join(err, r.recoverer.Close())
	}
	if r.dir != nil {
		err = errors.Join(err, r.dir.Close())
	}
	if r.opts.Listener != nil {
		r.opts.Listener.Close()
	}
	return err
}

// monotonic is the time since Open.
func (r *Replica) monotonic() time.Duration { return time.Since(r.began) }

// Close ends the node at once, like a loss of the process: nothing is flushed, nobody is
// told. It returns when all goroutines have ended.
func (r *Replica) Close() error {
	r.end()
	if !r.running.Swap(true) { // never run
		defer close(r.ended)
		return r.closeFiles()
	}
	<-r.ended
	return r.closeErr
}
