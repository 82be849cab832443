package replica

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/cluster/offline"
	"github.com/oncemq/oncemq/internal/cluster/peer"
	"github.com/oncemq/oncemq/internal/storage/datadir"
	"github.com/oncemq/oncemq/internal/transport/throttle"
)

// A promotion is a forced recovery of the standby with the most advanced log, except that the cluster keeps its ID and
// the rest of that site stay members. The only decision is one atomic write on that standby (datadir.Successor).
// Every other node learns of it from a refused handshake: it then fetches the new timeline's data, or is fenced.

const (
	// queryPosition and queryPromote are the first bytes of the queries between standbys. They have no body.
	queryPosition, queryPromote = 5, 6
	// positionTimeout is how long a standby has to report its position.
	positionTimeout = 3 * time.Second
	// fenceLinger is how long a fenced node keeps telling the rest of its site, before it exits.
	fenceLinger = 3 * time.Second
)

var (
	// ErrNotPromotable means that a promotion was refused, and that nothing has changed.
	ErrNotPromotable = errors.New("oncemq: the site can't be promoted")
	// ErrFenced means that a promotion has ended this node's timeline. It never serves again.
	ErrFenced = errors.New("oncemq: this node is fenced")
)

// Position is how far a node's log goes. Its JSON form is on the wire.
type Position struct {
	Node command.NodeID `json:"node"`
	// Index and Term identify the last entry on disk. Wall is the newest timestamp in the log, in ms since 1970.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Wall  int64  `json:"wall"`
	// Silence is how long the node has heard no leader, at most since it started.
	Silence time.Duration `json:"silence"`
	// Lag is the last report of its lag from the leader, or nil if it has had none since it started.
	Lag *StandbyLag `json:"lag"`
}

// MostAdvanced returns the position whose log has every committed entry that any of them has. It uses Raft's rule for
// votes, and the lowest ID among equals. all must not be empty.
func MostAdvanced(all []Position) Position {
	return slices.MaxFunc(all, func(a, b Position) int {
		return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index), cmp.Compare(b.Node, a.Node))
	})
}

func (c *consensus) position() Position {
	p := Position{
		Node: command.NodeID(c.self), Index: c.guard.lastOnDisk(), Wall: c.clock.wall,
		Silence: c.now - c.failover.leaderHeardAt,
	}
	p.Term, _ = c.guard.termAt(p.Index) // fails only if a leader is replacing that entry, which forbids a promotion
	if s := c.standbys.find(c.self); s != nil && s.measured != 0 {
		p.Lag = new(s.StandbyLag)
	}
	return p
}

// Position returns how far the node's log goes. Call it between steps.
func (s *Stepper) Position() Position { return s.consensus.position() }

// Promotion is what promoting this node's site would do.
type Promotion struct {
	Site string
	// Timeline is the timeline that it would start, from the data of Chosen.
	Timeline uint16
	Chosen   Position
	// Unreachable has the error of each member of the site that has not reported its position, and may have more data.
	Unreachable map[command.NodeID]error
}

// PlanPromotion asks the members of this node's site for their positions, and changes nothing. It returns
// ErrNotPromotable if this is the active site, or if one of them still hears a leader.
func (r *Replica) PlanPromotion(ctx context.Context) (p Promotion, err error) {
	members := r.Members()
	p = Promotion{Site: siteOf(members, r.opts.Node), Timeline: r.dir.Identity().Timeline + 1}
	if err := r.promotable(members); err != nil {
		return p, err
	}
	members = slices.DeleteFunc(slices.Clone(members),
		func(x state.MemberInfo) bool { return x.Site != p.Site || x.Leaving })
	if own, err := r.ownPosition(ctx); err == nil && own.Silence < silenceLimit {
		throttle.Pause(ctx, silenceLimit+time.Second/2-own.Silence) // the leader may have failed a moment ago
	}
	all, errs := make([]Position, len(members)), make([]error, len(members))
	var asking sync.WaitGroup
	for i := range members {
		asking.Go(func() { all[i], errs[i] = r.askStandby(ctx, members[i].ID, queryPosition) })
	}
	asking.Wait()
	p.Unreachable = map[command.NodeID]error{}
	for i, x := range members {
		if errs[i] != nil {
			p.Unreachable[x.ID] = errs[i]
		} else if all[i].Silence < silenceLimit {
			return p, errLeaderHeard(x.ID)
		}
	}
	if all = slices.DeleteFunc(all, func(x Position) bool { return x.Node == 0 }); len(all) == 0 {
		return p, fmt.Errorf("%w: none of its members reports its position: %w", ErrNotPromotable, errors.Join(errs...))
	}
	p.Chosen = MostAdvanced(all)
	return p, nil
}

func errLeaderHeard(node command.NodeID) error {
	return fmt.Errorf(`%w: node %d still hears a leader; "oncemq cluster switchover" changes sites without loss`,
		ErrNotPromotable, node)
}

// promotable returns nil if, as far as this node knows, the cluster depends on the votes of another site. That includes
// a site that is lost in the middle of a switchover.
func (r *Replica) promotable(members []state.MemberInfo) error {
	site := siteOf(members, r.opts.Node)
	switch {
	case site == "":
		return fmt.Errorf("%w: this node has no usable copy of the data yet; ask another standby", ErrNotPromotable)
	case r.dir.Identity().Timeline == math.MaxUint16:
		return fmt.Errorf("%w: the cluster has the last of 65,536 timelines", ErrNotPromotable)
	case !slices.ContainsFunc(members,
		func(x state.MemberInfo) bool { return x.Site != site && x.Role >= state.RoleVoter }):
		return fmt.Errorf("%w: %s has all the votes already", ErrNotPromotable, site)
	}
	return nil
}

// Promote makes a member of this node's site start the next timeline, and returns once that node has recorded it on
// disk. Its replica then stops with ErrInstalled. After an error other than ErrNotPromotable it may have done so.
func (r *Replica) Promote(ctx context.Context, node command.NodeID) error {
	_, err := r.askStandby(ctx, node, queryPromote)
	return err
}

// askStandby sends a query to a node, which may be this one.
func (r *Replica) askStandby(ctx context.Context, node command.NodeID, query byte) (p Position, err error) {
	ctx, cancel := context.WithTimeout(ctx, positionTimeout)
	defer cancel()
	var answer []byte
	if node == r.opts.Node {
		answer, err = r.answerStandby(query)
	} else {
		answer, err = r.peers.Query(ctx, uint64(node), []byte{query}, 1<<10)
	}
	if err == nil {
		err = json.Unmarshal(answer, &p)
	}
	return p, err
}

// answerStandby answers queryPosition or queryPromote with this node's position.
func (r *Replica) answerStandby(query byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), positionTimeout)
	defer cancel()
	p, err := r.ownPosition(ctx)
	if err == nil && query == queryPromote {
		err = r.beginPromotion(p)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(p)
}

func (r *Replica) ownPosition(ctx context.Context) (Position, error) {
	if siteOf(r.Members(), r.opts.Node) == "" {
		return Position{}, errors.New("it has no usable copy of the data")
	}
	answer := make(chan Position, 1)
	r.events.put(event{kind: evCall, call: func() { answer <- r.consensus.position() }})
	select {
	case p := <-answer:
		return p, nil
	case <-ctx.Done():
		return Position{}, ctx.Err()
	}
}

// beginPromotion records that this node starts the next timeline, which the next Open does.
func (r *Replica) beginPromotion(own Position) error {
	if err := r.promotable(r.Members()); err != nil {
		return err
	}
	if own.Silence < silenceLimit {
		return errLeaderHeard(own.Node)
	}
	next := datadir.Successor{Timeline: r.dir.Identity().Timeline + 1, Node: uint64(own.Node)}
	// The pause lets the answer reach the node that asked.
	return r.endTimeline(next, r.dir.SetSuccessor, r.opts.Limits.Tick, "this standby is being promoted")
}

// superseded handles a peer's report that a promotion has ended this node's timeline.
func (r *Replica) superseded(from uint64, s peer.Succession) {
	next, members := datadir.Successor{Timeline: s.Timeline, Node: s.Promoted}, r.Members()
	site := siteOf(members, r.opts.Node)
	var err error
	switch {
	case s.Verdict == peer.Kept:
		err = r.endTimeline(next, r.dir.Follow, 0, "another standby was promoted; this node is fetching its data")
	case s.Verdict == peer.Dropped, s.Verdict == peer.Fenced && site != "" &&
		site == siteOf(members, command.NodeID(from)):
		err = r.endTimeline(next, r.dir.SetSuccessor, 0, "the other site was promoted; this node is fenced")
	}
	if err != nil && !errors.Is(err, ErrNotPromotable) {
		r.fail(fmt.Errorf("%w, and can't record that: %w", fencedBy(next), err))
	}
}

// endTimeline records the first reason that it gets for leaving this timeline, and reopens the replica after a pause.
func (r *Replica) endTimeline(next datadir.Successor, record func(datadir.Successor) error, pause time.Duration,
	what string,
) error {
	r.inUse.RLock()
	defer r.inUse.RUnlock()
	if r.closed || r.timelineEnded.Swap(true) {
		return fmt.Errorf("%w: node %d is stopping or changing its timeline", ErrNotPromotable, r.opts.Node)
	}
	if err := record(next); err != nil {
		r.timelineEnded.Store(false)
		return err
	}
	r.logger.Warn(what, "event", "cluster.promoted", "timeline", next.Timeline, "promoted", next.Node)
	time.AfterFunc(pause, func() { r.stopWith(fmt.Errorf("%w: %s", ErrInstalled, what)) })
	return nil
}

// openDir opens the data directory. It first completes a promotion of this node, which a crash may have interrupted.
func (r *Replica) openDir(opts datadir.Options) (err error) {
	if r.dir, err = datadir.Open(opts); err != nil {
		return err
	}
	next, err := r.dir.Successor()
	if err != nil || next.Timeline == 0 {
		return err
	}
	if next.Node != opts.Node {
		r.fenced = peer.Succession{Timeline: next.Timeline, Promoted: next.Node, Verdict: peer.Fenced}
		return nil
	}
	force := offline.ForceOptions{
		Dir: opts.Dir, FS: opts.FS, Cluster: r.dir.Identity().Cluster, Timeline: next.Timeline, Configure: ApplyOffline,
	}
	err, r.dir = r.dir.Close(), nil
	if err = cmp.Or(err, offline.ForceNewCluster(force)); err != nil {
		return fmt.Errorf("promoting this standby: %w; start it again to retry, or promote another one", err)
	}
	r.dir, err = datadir.Open(opts)
	return err
}

// linger is the only loop of a fenced node. Meanwhile the network tells the node's peers.
func (r *Replica) linger(ctx context.Context) {
	if throttle.Pause(ctx, fenceLinger) {
		r.fail(fencedBy(datadir.Successor{Timeline: r.fenced.Timeline, Node: r.fenced.Promoted}))
	}
}

func fencedBy(s datadir.Successor) error {
	return fmt.Errorf("%w: node %d was promoted and has started timeline %d; "+
		"to make this machine a standby, move its data directory away and join again", ErrFenced, s.Node, s.Timeline)
}
