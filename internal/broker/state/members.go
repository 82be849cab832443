package state

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// Membership has two layers. A member is a node that the cluster has admitted. The leader then changes the Raft
// configuration to match the members, so a node is a member before it joins that configuration and until after it
// has left it. An epoch is one period in which a node takes part in the cluster; its connections end with it. A
// timeline is the period between two restores or forced recoveries. The mark methods queue an object to be written
// to disk at the end of the log entry.

// membership holds the members, their epochs, their reports of digests and capacity, the join tokens and the
// Raft configuration.
type membership struct {
	writer   *writer
	entry    *entry
	cluster  *clusterState
	totals   *totals
	clients  *clientTable
	sessions *sessionTable

	byID          map[command.NodeID]*member
	lastNode      command.NodeID           // the highest node ID ever assigned
	nodes         map[command.NodeID]*node // runtime state of the members that have been up
	nodeIDs       []command.NodeID         // sorted keys of nodes, cached because every entry needs them
	tokens        map[string]*joinToken    // join tokens, by hash
	configuration Configuration            // as of the last entry
	activeSite    string                   // in its stored form (see members_site.go)
	// revision counts the changes to members and configuration, so that readers can detect them. It is not
	// stored.
	revision uint64

	dirty dirtyMembers
}

// dirtyMembers lists what the current entry has changed in membership, for flush to write.
type dirtyMembers struct {
	cluster       bool // the record of the cluster's identity and lastNode
	configuration bool
	members       []*member
	tokens        []*joinToken
	nodes         []*node
	parts         []*node // nodes whose incomplete large command has grown
}

const (
	// maxMembers limits the members of a site, including those that are leaving.
	maxMembers = 9
	// maxStaying limits the members that are not leaving. The rest of maxMembers is reserved for replacements.
	maxStaying = 6
)

// MaxVoters returns the largest number of voters that a cluster grows to at a feature level.
func MaxVoters(level uint32) int {
	if command.FiveVoters.In(level) {
		return 5
	}
	return 3
}

// VotersAmong returns how many members vote in a cluster of that size: the largest odd number that exceeds
// neither members nor limit, and at least 1. An even number of voters would need a larger majority without
// surviving more failures.
func VotersAmong(members, limit int) int { return (max(min(members, limit), 1) - 1) | 1 }

// member is a node that belongs to the cluster, from MemberAdd or ClusterInit until it has left the Raft
// configuration.
type member struct {
	persistence
	id        command.NodeID
	leaving   bool  // the leader must remove it from the Raft configuration
	added     int64 // wall-clock time, in ms
	name      string
	site      string // in its stored form
	addresses command.Addresses
	key       [32]byte // SHA-256 of its public key; zero if it joined without one
	token     [32]byte // hash of its join token; zero for a node that the cluster was bootstrapped with
}

// MemberInfo describes a member to other nodes and to the admin API.
type MemberInfo struct {
	ID   command.NodeID
	Name string
	// Addresses are those that the node announced most recently.
	Addresses command.Addresses
	// Leaving is true if the member will be removed from the cluster as soon as that is safe.
	Leaving bool
	// Site is the name of its site. Standby is true if that is not the active site.
	Site    string
	Standby bool
	// Role is its current role in the Raft configuration.
	Role Role
	// Level is the highest feature level that its binary knew when it last started, or 0 if it has never been
	// up.
	Level uint32
	// Up is true if it currently has an epoch.
	Up bool
	// Added is the wall-clock time at which it became a member, in ms.
	Added int64
	// Key is the SHA-256 of the public key that it joined with, or zero.
	Key [32]byte
}

// Members returns all members, sorted by ID.
func (v *View) Members() []MemberInfo {
	return v.members.memberInfos()
}

// memberInfos implements View.Members.
func (mb *membership) memberInfos() []MemberInfo {
	all := make([]MemberInfo, 0, len(mb.byID))
	for _, id := range sortedKeys(mb.byID) {
		all = append(all, mb.memberInfo(mb.byID[id]))
	}
	return all
}

// Member returns the member with that ID.
func (v *View) Member(id command.NodeID) (MemberInfo, bool) {
	x := v.members.byID[id]
	if x == nil {
		return MemberInfo{}, false
	}
	return v.members.memberInfo(x), true
}

func (mb *membership) memberInfo(x *member) MemberInfo {
	info := MemberInfo{
		ID: x.id, Name: x.name, Addresses: x.addresses, Leaving: x.leaving, Role: mb.configuration.Role(x.id),
		Added: x.added, Key: x.key, Site: siteName(x.site), Standby: x.site != mb.activeSite,
	}
	if n := mb.nodes[x.id]; n != nil {
		info.Level, info.Up = n.level, n.epoch != 0
	}
	return info
}

// MembersRevision returns a number that changes whenever a member or the Raft configuration does. It is never
// 0, and cannot be compared between nodes.
func (v *View) MembersRevision() uint64 { return v.members.revision }

// LastNode returns the highest node ID ever assigned. IDs are never reused.
func (v *View) LastNode() command.NodeID { return v.members.lastNode }

// Removed reports whether id belongs to a former member, which can never return.
func (v *View) Removed(id command.NodeID) bool {
	return v.cluster.bootstrapped && id <= v.members.lastNode && v.members.byID[id] == nil
}

// resetMembers makes keep, which includes the voters of a new timeline, the only members. Those that were already
// members keep their names, addresses and keys. All join tokens are deleted.
func (mb *membership) resetMembers(voters, keep []command.NodeID) {
	for _, id := range sortedKeys(mb.byID) {
		x := mb.byID[id]
		if !slices.Contains(keep, id) {
			mb.dropMember(x)
		} else if x.leaving || x.site != mb.activeSite {
			x.leaving, x.site = false, mb.activeSite
			mb.markMember(x)
		}
	}
	for _, id := range voters {
		if mb.byID[id] == nil {
			mb.addMember(&member{id: id, name: defaultName(id), site: mb.activeSite})
		}
	}
	for _, hash := range sortedKeys(mb.tokens) {
		mb.dropToken(mb.tokens[hash])
	}
	mb.setConfiguration(Configuration{Voters: slices.Clone(voters)})
}

func defaultName(id command.NodeID) string { return fmt.Sprintf("node-%d", id) }

func (mb *membership) addMember(x *member) {
	x.added = mb.cluster.wall.now
	mb.byID[x.id] = x
	mb.lastNode = max(mb.lastNode, x.id)
	mb.dirty.cluster = true
	mb.markMember(x)
}

// hasLeft reports whether x is leaving and is no longer in the Raft configuration. x may be nil.
func (mb *membership) hasLeft(x *member) bool {
	return x != nil && x.leaving && mb.configuration.Role(x.id) == RoleNone
}

// endMemberEpoch ends a member's epoch, if it has one, and with it its connections. It also tells the node.
func (mb *membership) endMemberEpoch(x *member) {
	if n := mb.nodes[x.id]; n != nil && n.epoch != 0 {
		epoch := n.epoch
		mb.endEpoch(n)
		mb.entry.effects = append(mb.entry.effects, command.Effect{
			Kind: command.EffectNodeDown, Node: n.id, Epoch: epoch,
		})
	}
}

// dropMember removes a member that is not in the Raft configuration, and ends its epoch and its connections.
func (mb *membership) dropMember(x *member) {
	mb.endMemberEpoch(x)
	if n := mb.nodes[x.id]; n != nil {
		mb.setNode(n.id, nil)
		n.gone = true
		mb.markNode(n)
	}
	delete(mb.byID, x.id)
	x.gone = true
	mb.markMember(x)
}

// applyAnnouncement stores the name and addresses that a member has announced, if they are valid. It ignores a
// name that another member has, because operators identify nodes by name.
func (mb *membership) applyAnnouncement(x *member, a *command.Announcement) {
	name := x.name
	if a.Name != "" && validMemberName(a.Name) && !mb.nameTaken(a.Name, x) {
		name = a.Name
	}
	addresses := x.addresses
	if a.Addresses.Valid() {
		addresses = a.Addresses
	}
	if name == x.name && addresses == x.addresses {
		return
	}
	x.name, x.addresses = name, addresses
	mb.markMember(x)
}

// nameTaken reports whether a member that is not leaving, other than x, has that name.
func (mb *membership) nameTaken(name string, x *member) bool {
	for _, id := range sortedKeys(mb.byID) {
		if o := mb.byID[id]; o != x && o.name == name && !o.leaving {
			return true
		}
	}
	return false
}

// validMemberName reports whether name is safe to use in command lines, logs and file names.
func validMemberName(name string) bool {
	if len(name) > command.MaxMemberName || !utf8.ValidString(name) {
		return false
	}
	for _, r := range name {
		if isControl(r) || r == ' ' || r == '/' || r == ',' || r == '=' {
			return false
		}
	}
	return true
}

// joined returns the member that has already joined with the same token and key, or nil.
func (mb *membership) joined(c *command.MemberAdd) *member {
	for _, id := range sortedKeys(mb.byID) {
		if x := mb.byID[id]; x.token == c.Token && x.key == c.Key && x.key != [32]byte{} {
			return x
		}
	}
	return nil
}

// checkMemberAdd checks a node's request to join. A repeat with the same token and key succeeds, because the
// first reply may have been lost.
func (mb *membership) checkMemberAdd(c *command.MemberAdd, p *plan) checkResult {
	if mb.joined(c) != nil {
		return proceed
	}
	t := mb.tokens[string(c.Token[:])]
	var site []*member
	if t != nil {
		site = mb.atSite(mb.siteOf(t.site, t.replace))
	}
	staying := 0
	for _, x := range site {
		if !x.leaving && t.replace != x.id {
			staying++
		}
	}
	switch {
	case !mb.cluster.bootstrapped || c.Key == [32]byte{}:
		return p.refuse(refusal(command.CondNotAllowed, "a joining node needs a key"))
	case t == nil || t.used:
		return p.refuse(refusal(command.CondUnauthorized,
			`this token is unknown or was used; create another with "oncemq cluster token"`))
	case t.expires <= mb.cluster.wall.now:
		return p.refuse(refusal(command.CondUnauthorized,
			`this token has expired; create another with "oncemq cluster token"`))
	case !validMemberName(c.Name):
		return p.refuse(refusal(command.CondNotAllowed,
			"%.100q can't be the name of a node: at most %d bytes without spaces, control characters, '/', ',' and '='",
			c.Name, command.MaxMemberName))
	case !c.Addresses.Valid() || c.Addresses.Peer == "":
		return p.refuse(refusal(command.CondNotAllowed, "a joining node needs a peer address of at most %d bytes",
			command.MaxAddress))
	case c.Name != "" && mb.nameTaken(c.Name, mb.byID[t.replace]):
		return p.refuse(refusal(command.CondPrecondition, "another member has the name %.100q", c.Name))
	case mb.checkSite(t.site, t.replace) != nil:
		return p.refuse(mb.checkSite(t.site, t.replace))
	case len(site) >= maxMembers || staying >= maxStaying:
		return p.refuse(refusal(command.CondLimit, "the cluster has %d members, which is the limit; remove one first",
			len(site)))
	}
	return proceed
}

func (mb *membership) changeMemberAdd(c *command.MemberAdd, _ *plan) {
	x := mb.joined(c)
	existed := x != nil
	if !existed {
		t := mb.tokens[string(c.Token[:])]
		x = &member{id: mb.lastNode + 1, name: c.Name, addresses: c.Addresses, key: c.Key, token: c.Token}
		x.site = mb.siteOf(t.site, t.replace)
		if x.name == "" {
			x.name = defaultName(x.id)
		}
		mb.addMember(x)
		if old := mb.byID[t.replace]; old != nil && !old.leaving {
			old.leaving = true
			mb.markMember(old)
		}
		mb.spendToken(t)
	}
	e := mb.entry.emitReply(nil, command.EffectMember)
	e.Request = c.Request
	e.Detail = x.id
	e.Existed = existed
}

// checkMemberRemove refuses to remove all members, or to leave exactly two voters unless another member can
// become the third. Four may remain, because the leader then makes one of them a learner. Removing a former
// member again succeeds. Standbys do not count.
func (mb *membership) checkMemberRemove(c *command.MemberRemove, p *plan) checkResult {
	removed := make(map[command.NodeID]bool, len(c.Nodes))
	for _, id := range c.Nodes {
		if mb.byID[id] == nil && id > mb.lastNode {
			return p.refuse(refusal(command.CondNotFound, "node %d is not a member of this cluster", id))
		}
		removed[id] = true
	}
	staying, voters := 0, 0
	for _, id := range sortedKeys(mb.byID) {
		if mb.byID[id].leaving || removed[id] || mb.standby(id) {
			continue
		}
		staying++
		if mb.configuration.Role(id) == RoleVoter {
			voters++
		}
	}
	switch _, two := mb.standbySite(); {
	case staying == 0 && two:
		return p.refuse(refusal(command.CondPrecondition,
			`no member of the active site would be left; run "oncemq cluster switchover" first`))
	case staying == 0:
		return p.refuse(refusal(command.CondPrecondition, "no member would be left; to shut down a cluster, stop its nodes"))
	case voters == 2 && staying == 2 && len(mb.configuration.Voters) > 3:
		return p.refuse(refusal(command.CondPrecondition,
			"two voters would be left, and the cluster would stop if either failed; keep three nodes, or one"))
	case voters == 2 && staying == 2:
		return p.refuse(refusal(command.CondPrecondition,
			`two voters would be left, and the cluster would stop if either failed; `+
				`add a replacement first ("oncemq cluster token --replace"), or remove two nodes`))
	}
	return proceed
}

func (mb *membership) changeMemberRemove(c *command.MemberRemove, _ *plan) {
	for _, id := range c.Nodes {
		x := mb.byID[id]
		if x == nil || x.leaving {
			continue
		}
		if mb.configuration.Role(id) == RoleNone {
			mb.dropMember(x) // Raft does not know it, so there is nothing to wait for
			continue
		}
		x.leaving = true
		mb.markMember(x)
	}
	mb.entry.emitReply(nil, command.EffectMember).Request = c.Request
}

func (mb *membership) markMember(x *member) {
	mb.revision++
	markDirty(&mb.dirty.members, x, &x.persistence)
}

func (x *member) encode(dst []byte) []byte {
	dst = putBools(dst, x.leaving)
	dst = putInt(dst, x.added)
	dst = putString(dst, x.name)
	dst = command.AppendAddresses(dst, &x.addresses)
	return putSite(append(append(dst, x.key[:]...), x.token[:]...), x.site)
}

func (mb *membership) flushMembers() {
	d := &mb.dirty
	if d.configuration {
		mb.writer.valueBuf = AppendConfiguration(mb.writer.valueBuf[:0], &mb.configuration)
		mb.writer.put(mb.writer.key(keys.Configuration), mb.writer.valueBuf)
	}
	d.configuration = false
	for _, x := range d.members {
		mb.writer.write(&x.persistence, mb.writer.idKey(keys.Member, uint64(x.id)), x.encode)
	}
	for _, t := range d.tokens {
		mb.writer.write(&t.persistence, append(mb.writer.key(keys.JoinToken), t.hash[:]...), t.encode)
	}
	d.members, d.tokens = resetList(d.members), resetList(d.tokens)
}

func (m *loader) member(k, v *varint.Reader) error {
	x := &member{
		persistence: persistence{stored: true}, id: command.NodeID(k.BigEndian64()), leaving: v.Byte()&1 != 0, added: v.Int(),
		name: v.Text(),
	}
	addresses, rest, err := command.DecodeAddresses(v.Rest())
	if err != nil {
		return stateError(err)
	}
	x.addresses = addresses
	v.Take(v.Len() - len(rest))
	v.Fill(x.key[:])
	v.Fill(x.token[:])
	x.site = readSite(v)
	m.members.byID[x.id] = x
	return nil
}
