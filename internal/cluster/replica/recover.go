package replica

import (
	"errors"
	"fmt"

	"github.com/oncemq/oncemq/internal/cluster/recovery"
	"github.com/oncemq/oncemq/internal/cluster/stored"
	"github.com/oncemq/oncemq/internal/storage"
	"github.com/oncemq/oncemq/internal/storage/kv"
)

// This file decides when a node recovers from the others, which package recovery then does. Recovery ends with
// ErrInstalled, as for a node that was too far behind: the next Open installs what was fetched, or finds what was
// repaired.

// mayRecover says that there are others to recover from. Of a node with safety off nothing was ever promised, and what
// it has isn't worth it.
func (r *Replica) mayRecover() bool {
	return r.dir != nil && !r.opts.SafetyOff && len(r.roster.elsewhere()) > 0 && r.dir.Stamp().Cluster != [16]byte{}
}

// openDamaged takes the error of opening the directory, or nil. Where the directory is damaged, or marked as damaged,
// and can be recovered, the error is nil, and the replica is one that recovers.
func (r *Replica) openDamaged(err error) error {
	if r.dir == nil || err == nil && r.dir.Loss() == 0 {
		return err
	}
	if err == nil {
		err = r.dir.Why()
	}
	damage := storage.LossOf(err)
	if damage == 0 || !r.mayRecover() {
		return err
	}
	if e := r.dir.SetLost(damage, err); e != nil {
		return errors.Join(err, e)
	}
	if e := r.closeDisk(); e != nil {
		r.logger.Warn("cannot close the damaged data", "event", "disk.damaged", "error", e)
	}
	r.log, r.state, r.files = noLog{}, noState{}, nil
	r.damage = err
	r.recovers.Store(true)
	r.logger.Error(
		"the data directory is damaged; this node is recovering from the others and isn't participating", "event",
		"disk.damaged", "error", err)
	return nil
}

// closeDisk closes log and state.
func (r *Replica) closeDisk() (err error) {
	if r.files != nil {
		err = r.files.Close()
	}
	if r.log != nil {
		err = errors.Join(err, r.log.Close())
	}
	return err
}

// damaged ends a running replica whose directory turned out to be damaged; the next Open recovers it. It reports false
// where that isn't possible, or the error is about something else.
func (r *Replica) damaged(err error) bool {
	damage := storage.LossOf(err)
	switch {
	case damage == 0:
		return false
	case r.recovers.Load():
		return true // Pebble, which was reading while it was closed
	case !r.mayRecover():
		return false
	}
	if e := r.dir.SetLost(damage, err); e != nil {
		r.logger.Error("the directory can't be marked as damaged", "event", "disk.damaged", "error", e)
		return false
	}
	r.logger.Error("the data directory is damaged; the node is reopening it to recover from the others", "event",
		"disk.damaged", "error", err)
	r.finish(fmt.Errorf("%w: %w", ErrDamaged, err))
	return true
}

// showDamage is the status of a node that recovers.
func (r *Replica) showDamage() {
	if r.damage != nil {
		r.events.close() // nobody takes what is put there
		r.shown.Store(&Status{
			Node: r.opts.Node, Role: roleRecovering, Cluster: r.dir.Stamp().Cluster,
			Recovering: r.damage.Error(),
		})
	}
}

// Recovering is nil, or why this node takes no part in the cluster and recovers from the others.
func (r *Replica) Recovering() error { return r.damage }

// newRecoverer connects a recovery to this node's directory, peers and status.
func (r *Replica) newRecoverer() *recovery.Recoverer {
	o := &r.opts
	config := recovery.Config{
		Dir: r.dir, Path: o.Dir, SegmentBytes: o.Limits.SegmentBytes, Logger: r.logger,
		Peers: r.peers, Others: r.roster.elsewhere, Fetcher: r.fetcher, Shelf: &r.shelf,
		Random: r.random, Civil: o.Civil, Pause: o.Limits.RecoverPause, LeaderWait: 4 * electionTicks * o.Limits.Tick,
		Describe: r.describeState,
		Readable: func(in *kv.State) (err error) {
			if o.testMachine == nil {
				_, err = stored.LoadMachine(in)
			}
			return err
		},
		Paused: func(why string) {
			s := *r.shown.Load()
			s.Recovering += "; " + why
			r.shown.Store(&s)
		},
		Done: func(what string) { r.finish(fmt.Errorf("%w: %s", ErrInstalled, what)) },
	}
	return recovery.New(config)
}

// noLog is the log of a node that recovers: there is none to speak of.
type noLog struct{ Log }

func (noLog) SizeBytes() int64 { return 0 }
func (noLog) Close() error     { return nil }

// noState is its state.
type noState struct{ State }

func (noState) AppliedIndex() uint64 { return 0 }
func (noState) Close() error         { return nil }
func (noState) Get(_, dst []byte) ([]byte, bool, error) {
	return dst, false, ErrDamaged
}
