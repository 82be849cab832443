package state

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/compact"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// A bridge moves messages from a source to a target (internal/bridge/README.md). The cluster that runs it stores its
// configuration. Each cluster that has one of its ends stores a claim, which nothing expires or evicts. A run is one
// attempt to connect both ends. A timeline is the period between two restores or forced recoveries.

// bridgeTable holds this cluster's bridges, and the claims of all bridges that have an end here.
type bridgeTable struct {
	writer  *writer
	cluster *clusterState

	byName  map[string]*bridge
	order   compact.Sorted[*bridge] // those of byName
	claims  map[claimKey]*bridgeClaim
	targets map[command.ConnID]*bridgeClaim // by the connection that may send, which can have ended
	// localTo holds the bridges with both ends in this cluster, by their target.
	localTo compact.Groups[string, *bridge]

	dirty dirtyBridges
}

// dirtyBridges lists what the current entry has changed in bridgeTable, for flush to write.
type dirtyBridges struct {
	bridges []*bridge
	claims  []*bridgeClaim
}

// bridge is a bridge that this cluster runs.
type bridge struct {
	persistence
	command.Bridge
	id         uint64 // log position of the command that created it
	claimName  string // its name, "@" and the start of the cluster's ID
	generation uint64 // rises with each reset, and is higher than that of an earlier bridge of this name
	revision   uint64 // changes with everything that an operator does to it
	timeline   uint16 // in which the generation began
	// inDoubt is set while the source may hold deliveries of which only the target knows whether they have crossed.
	inDoubt   bool
	state     command.BridgeState
	node      command.NodeID // the last that has reported on it
	lastError string
	errorAt   int64 // wall-clock time in ms
	peer      command.BridgePeer
	attempts  command.BridgeAttempts
}

// Compare orders bridges by name.
func (b *bridge) Compare(other *bridge) int { return strings.Compare(b.Name, other.Name) }

// claimKey identifies one end of a bridge.
type claimKey struct {
	principal, name string
	source          bool
}

// sortedClaims returns the keys of claims in order of the claims' IDs.
func sortedClaims(claims map[claimKey]*bridgeClaim) (all []claimKey) {
	for key := range claims {
		all = append(all, key)
	}
	slices.SortFunc(all, func(a, b claimKey) int { return cmp.Compare(claims[a].id, claims[b].id) })
	return all
}

// bridgeClaim is what this cluster knows of the bridge that uses one of its addresses.
type bridgeClaim struct {
	persistence
	id              uint64 // log position of the command that created it
	key             claimKey
	generation, run uint64
	timeline        uint16 // in which the generation first claimed this end
	numbered        bool   // both ends are OncemQ clusters
	// holder is the ID of the source's link, or of the target's connection. Either may be gone.
	holder uint64
	// last is the number of the last message that the target has stored, or that the source has seen accepted. moved
	// counts those messages.
	last, moved uint64
	secret      command.BridgeKey // lets another user take the claim over, unless it is zero
}

// subscription returns the key of the subscription that the claim's bridge has if it reads a topic.
func (key claimKey) subscription() subscriptionKey {
	name, _, _ := strings.Cut(key.name, "@")
	return subscriptionKey{principal: key.principal, container: key.name, name: name, durable: true}
}

// The memory costs in bytes of state, and the limits on the bridges of a cluster and on the claims of a user.
const (
	bridgeCost = 2048
	claimCost  = 512
	maxBridges = 1000
	maxClaims  = 2 * maxBridges
)

// bridgePermit lets a bridge use the local addresses that exist.
var bridgePermit = &command.Permit{
	Grants: []command.Grant{{Pattern: command.AnyWords, Perms: command.PermSend | command.PermConsume}},
}

// restoredHere explains why a new timeline halts a bridge.
const restoredHere = "this cluster was restored or recovered by force, so messages may be missing or may cross again"

// stateOf returns the state of b. A restore halts every bridge, so a copy of a cluster never takes the original's
// messages.
func (bt *bridgeTable) stateOf(b *bridge) command.BridgeState {
	if b.timeline != bt.cluster.timeline {
		return command.BridgeHalted
	}
	return b.state
}

// claimOf returns b's claim on a local end, or nil.
func (bt *bridgeTable) claimOf(b *bridge, source bool) *bridgeClaim {
	return bt.claims[claimKey{command.BridgePrincipal, b.claimName, source}]
}

// findClaim returns the claim with a key, or else another user's claim on that end that has the secret, or nil.
func (bt *bridgeTable) findClaim(key claimKey, secret command.BridgeKey) *bridgeClaim {
	if k := bt.claims[key]; k != nil || secret.IsZero() {
		return k
	}
	for _, other := range sortedClaims(bt.claims) {
		if k := bt.claims[other]; other.name == key.name && other.source == key.source && k.secret == secret {
			return k
		}
	}
	return nil
}

// hasRemoteClaim reports whether another cluster has a claim of b. Until a run has reported on the peer, which none
// does below feature level 5, it judges by the local end. A run claims a local target before it tries the source.
func (bt *bridgeTable) hasRemoteClaim(b *bridge) bool {
	k := bt.claimOf(b, b.From.Local())
	switch {
	case b.peer.Kind != command.PeerUnknown:
		return b.peer.Kind == command.PeerOncemQ
	case k == nil || !k.numbered || (b.From.Local() && b.To.Local()):
		return false
	}
	return k.key.source || k.moved > 0 || b.state != command.BridgeBlocked
}

// claiming returns the local bridge that claims ends under a name, or nil.
func (bt *bridgeTable) claiming(claimName string) *bridge {
	name, _, _ := strings.Cut(claimName, "@")
	return bt.byName[name]
}

// sendingOver returns this cluster's bridge that has claimed its target over a connection, or nil.
func (bt *bridgeTable) sendingOver(c *conn) *bridge {
	if k := bt.targets[c.id]; k != nil && k.key.principal == command.BridgePrincipal {
		return bt.claiming(k.key.name)
	}
	return nil
}

func (bt *bridgeTable) addBridge(b *bridge) {
	bt.byName[b.Name] = b
	bt.order.Add(b)
	if b.From.Local() && b.To.Local() {
		bt.localTo.Add(b.To.Address, b)
	}
}

func (bt *bridgeTable) dropBridge(b *bridge) {
	delete(bt.byName, b.Name)
	bt.order.Remove(b)
	bt.localTo.Remove(b.To.Address, b)
	b.gone = true
	bt.markBridge(b)
}

func (bt *bridgeTable) addClaim(k *bridgeClaim) {
	bt.claims[k.key] = k
}

func (bt *bridgeTable) dropClaim(k *bridgeClaim) {
	delete(bt.claims, k.key)
	k.gone = true
	bt.markClaim(k)
}

func (bt *bridgeTable) rekeyClaim(k *bridgeClaim, key claimKey) {
	delete(bt.claims, k.key)
	k.key = key
	bt.addClaim(k)
}

// setHolder gives an end to a link or connection, or to nobody if holder is 0.
func (bt *bridgeTable) setHolder(k *bridgeClaim, holder uint64) {
	if !k.key.source {
		delete(bt.targets, command.ConnID(k.holder))
		if holder != 0 {
			bt.targets[command.ConnID(holder)] = k
		}
	}
	k.holder = holder
}

// advance records that the message with a number has crossed. duplicate is set if the target has dropped it as one.
func (bt *bridgeTable) advance(k *bridgeClaim, number uint64, duplicate bool) {
	k.last = max(k.last, number)
	if !duplicate || k.numbered || !bt.cluster.has(command.RepeatsAreNotMoved) {
		k.moved++
	}
	bt.markClaim(k)
}

func (bt *bridgeTable) markBridge(b *bridge)     { markDirty(&bt.dirty.bridges, b, &b.persistence) }
func (bt *bridgeTable) markClaim(k *bridgeClaim) { markDirty(&bt.dirty.claims, k, &k.persistence) }

func (bt *bridgeTable) flushBridges() {
	d := &bt.dirty
	for _, b := range d.bridges {
		bt.writer.write(&b.persistence, bt.writer.idKey(keys.Bridge, b.id), b.encode)
	}
	for _, k := range d.claims {
		bt.writer.write(&k.persistence, bt.writer.idKey(keys.BridgeClaim, k.id), k.encode)
	}
	d.bridges, d.claims = resetList(d.bridges), resetList(d.claims)
}

func (b *bridge) encode(dst []byte) []byte {
	dst = putUint(putUint(putUint(putString(dst, b.claimName), b.generation), b.revision), uint64(b.timeline))
	dst = putBools(dst, b.inDoubt, b.peer.Kind != command.PeerUnknown, b.attempts.Count != 0)
	dst = putUint(append(dst, byte(b.state)), uint64(b.node))
	dst = putInt(putString(dst, b.lastError), b.errorAt)
	if b.attempts.Count != 0 {
		dst = putUint(putUint(dst, b.attempts.Run), b.attempts.Count)
	}
	return command.AppendBridge(b.peer.Append(dst), &b.Bridge)
}

func (m *loader) bridge(k, v *varint.Reader) (err error) {
	b := &bridge{
		persistence: persistence{stored: true}, id: k.BigEndian64(), claimName: v.Text(), generation: v.Uint(),
		revision: v.Uint(), timeline: uint16(v.Uint()),
	}
	var hasPeer, hasAttempts bool
	readBools(v, &b.inDoubt, &hasPeer, &hasAttempts)
	b.state = command.BridgeState(v.Byte())
	b.node = command.NodeID(v.Uint())
	b.lastError, b.errorAt = v.Text(), v.Int()
	if hasAttempts {
		b.attempts = command.BridgeAttempts{Run: v.Uint(), Count: v.Uint()}
	}
	if hasPeer {
		b.peer = command.ReadBridgePeer(v)
	}
	if b.Bridge, err = command.DecodeBridge(v.Rest()); err != nil {
		return stateError(err)
	}
	m.bridges.addBridge(b)
	return nil
}

func (k *bridgeClaim) encode(dst []byte) []byte {
	dst = putString(putString(putBools(dst, k.key.source, k.numbered), k.key.principal), k.key.name)
	for _, n := range [...]uint64{k.generation, k.run, uint64(k.timeline), k.last, k.moved, k.holder} {
		dst = putUint(dst, n)
	}
	if !k.secret.IsZero() {
		dst = append(dst, k.secret[:]...)
	}
	return dst
}

func (m *loader) bridgeClaim(k, v *varint.Reader) {
	var isSource, numbered bool
	readBools(v, &isSource, &numbered)
	x := &bridgeClaim{
		persistence: persistence{stored: true}, id: k.BigEndian64(), key: claimKey{v.Text(), v.Text(), isSource},
		numbered: numbered, generation: v.Uint(), run: v.Uint(), timeline: uint16(v.Uint()), last: v.Uint(),
		moved: v.Uint(),
	}
	m.bridges.addClaim(x)
	m.bridges.setHolder(x, v.Uint())
	if v.Len() > 0 {
		v.Fill(x.secret[:])
	}
	if l := m.links.byID[x.holder]; l != nil && x.key.source {
		l.bridge = x
	}
}

// BridgeInfo describes a bridge of this cluster. It includes the password.
type BridgeInfo struct {
	command.Bridge
	// ClaimName, Generation and Revision identify the bridge in commands.
	ClaimName            string
	Generation, Revision uint64
	// InDoubt is set if the bridge must reach both ends before it can be paused or removed.
	InDoubt bool
	// RemoteEnd is set if the other broker has a claim or a subscription of the bridge. FixedUser is set if only the
	// current user would find them.
	RemoteEnd, FixedUser bool
	// Key is for the claim of the remote end. It and Peer are zero below feature level 5.
	Key   command.BridgeKey
	Peer  command.BridgePeer
	State command.BridgeState
	Node  command.NodeID
	// Attempts is zero unless StoresAttempts is set, which it is from feature level 6 on.
	Attempts       command.BridgeAttempts
	StoresAttempts bool
	// Error is the latest error, and ErrorAt its wall-clock time in ms.
	Error   string
	ErrorAt int64
	// Moved counts the messages of this generation that have crossed.
	Moved uint64
	// Waiting counts the messages at a local source, including those in flight. Oldest is in seconds.
	Waiting, Oldest uint64
}

// Bridges describes the bridges, sorted by name. now is the current wall-clock time in ms.
func (v *View) Bridges(now int64) []BridgeInfo { return whole(v.BridgesPage(WholeList, now)) }

// Bridge is like Bridges, for the bridge with that name.
func (v *View) Bridge(name string, now int64) (BridgeInfo, bool) {
	b := v.bridges.byName[name]
	if b == nil {
		return BridgeInfo{}, false
	}
	x := BridgeInfo{
		Bridge: b.Bridge, ClaimName: b.claimName, Generation: b.generation, Revision: b.revision, InDoubt: b.inDoubt,
		State: v.bridges.stateOf(b), Node: b.node, Error: b.lastError, ErrorAt: b.errorAt,
		Key: v.keyOfBridge(b), Peer: b.peer, Attempts: b.attempts, StoresAttempts: v.cluster.has(command.StoredAttempts),
	}
	x.From.Hosts = slices.Clone(b.From.Hosts)
	x.To.Hosts = slices.Clone(b.To.Hosts)
	claimed := v.bridges.hasRemoteClaim(b)
	readsForeignTopic := b.peer.Kind == command.PeerForeign && b.From.Topic && !b.From.Local()
	x.RemoteEnd = claimed || readsForeignTopic
	x.FixedUser = claimed && b.peer.Key.IsZero()
	if b.timeline != v.cluster.timeline {
		x.Error, x.ErrorAt = restoredHere, 0
	}
	if k := cmp.Or(v.bridges.claimOf(b, false), v.bridges.claimOf(b, true)); k != nil {
		x.Moved = k.moved
	}
	if s := v.operator.sourceOf(b); s != nil {
		var ages Ages
		v.raiseAges(&ages, s, v.delaysOf(s.address), now)
		x.Waiting, x.Oldest = s.depth(), ages.Waiting
		if l := v.endpoints.claimedLink(v.bridges.claimOf(b, true)); l != nil && l.first != 0 {
			arrival := v.store.messages.At(v.deliveries.records.At(l.first).message).arrival
			x.Oldest = max(x.Oldest, v.cluster.age(arrival.second(), now))
		}
	}
	return x, true
}

// keyOfBridge derives b's key from the cluster's secret seed. The first user changes that seed, so a key that the other
// cluster has stored comes first.
func (v *View) keyOfBridge(b *bridge) command.BridgeKey {
	if !b.peer.Key.IsZero() || !v.cluster.has(command.BridgeKeys) {
		return b.peer.Key
	}
	sum := sha256.Sum256(putUint(slices.Concat([]byte("bridge key"), v.access.userSeed[:], v.cluster.id[:]), b.id))
	return command.BridgeKey(sum[:])
}

// ClaimInfo describes an end that another cluster's bridge has here.
type ClaimInfo struct {
	Name, Principal   string
	Source, Connected bool
	// Moved counts the messages that have crossed, and Held those that the source has in flight.
	Moved, Held uint64
}

// BridgeClaims describes the ends of other clusters' bridges, in no particular order.
func (v *View) BridgeClaims() (all []ClaimInfo) {
	for _, key := range sortedClaims(v.bridges.claims) {
		k := v.bridges.claims[key]
		x := ClaimInfo{Name: key.name, Principal: key.principal, Source: key.source, Moved: k.moved}
		if l := v.endpoints.claimedLink(k); l != nil {
			x.Connected, x.Held = l.conn != nil, uint64(l.held)
		} else if !key.source {
			x.Connected = v.clients.conns[command.ConnID(k.holder)] != nil
		}
		if key.principal != command.BridgePrincipal {
			all = append(all, x)
		}
	}
	return all
}
