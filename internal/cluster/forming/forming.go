// Package forming decides how nodes with the same list of members become one cluster, and stay one. It does no I/O and
// reads no clock. A node asks all listed members for their [Status], gives the answers to [Machine.Step], carries out
// the decision, and repeats that for as long as it runs. Package node does so with real nodes, and package sim with
// simulated ones.
//
// Invariants:
//
//   - A cluster is created only after a moment at which every listed member was empty.
//   - A new cluster serves no client before every listed member of the main site has recorded on disk that it
//     votes. The members of the other site join only after that.
//   - A node discards its data only if no listed member has that record. So no client was served, unless every member
//     has lost its data since. Even then the data is only moved aside.
//   - Of two members that reach each other and belong to different clusters, one stops serving (see rivals.go).
//   - A majority of a cluster's voters does not stop for a smaller cluster, unless a forced recovery or a promotion has
//     put that one in its place. With different secrets, a cluster's size is its number of listed addresses.
package forming

import (
	"fmt"
	"slices"
	"strings"
)

// State is how far a node has come. The values are sent to other nodes and stored, so never change them.
type State string

// The states, in the order in which a node passes through them.
const (
	// Empty means that the node has no data, and is not about to get any.
	Empty State = "empty"
	// Busy means that the node is creating or joining a cluster.
	Busy State = "busy"
	// Learner means that the node has joined a new cluster, and has not seen itself vote yet.
	Learner State = "learner"
	// Voter means that the node votes in a new cluster, and waits for the others to do so.
	Voter State = "voter"
	// Member means that the node belongs to a cluster that may have served clients.
	Member State = "member"
)

// Status is what a node reports about itself.
type Status struct {
	Name string `json:"name"`
	// List is the node's list of members, in a canonical form.
	List  string `json:"members"`
	State State  `json:"state"`
	// Instance is random, and changes whenever the node starts or its State changes.
	Instance string `json:"instance"`
	// Cluster identifies the node's cluster and timeline, or is empty if it has none.
	Cluster string `json:"cluster,omitempty"`
	// Origin is the node that has started the timeline, or 0. It tells two promotions of one cluster apart.
	Origin uint64 `json:"origin,omitempty"`
	// Replaces has the IDs of the clusters that a forced recovery has replaced by this one, separated by commas, or is
	// ReplacesNothing. It is empty if the node or its data is from a release that does not record that.
	Replaces string `json:"replaces,omitempty"`
	// Volume names the member whose data the node has, if the node's own name belongs to another member.
	Volume string `json:"volume,omitempty"`
	// Voters counts the voters of the node's cluster, and Listed those of them that are in its list.
	Voters int `json:"voters,omitempty"`
	Listed int `json:"listed,omitempty"`
	// Nodes counts all members of the node's cluster. It is 0 if that is not known, and from v0.5.0.
	Nodes int `json:"nodes,omitempty"`
	// Standby is set if the node is a standby without a vote.
	Standby bool `json:"standby,omitempty"`
	// Live is set if the node follows a leader or is one, and Serving if it may also serve clients.
	Live    bool `json:"live,omitempty"`
	Serving bool `json:"serving,omitempty"`
	// Waiting is set if the node has not served since it started or last halted.
	Waiting bool `json:"waiting,omitempty"`
	// Halted is set if the node has given way to another cluster.
	Halted bool `json:"halted,omitempty"`
}

// ReplacesNothing is the value of Status.Replaces on a node that has not started its cluster by a forced recovery.
const ReplacesNothing = "none"

// Answer is the result of asking one listed member. Problem is set if there is no Status.
type Answer struct {
	Status
	Problem string
	// Claim is the cluster ID, in hex, in the unverified certificate of a member that gives no Status. It is empty if
	// the member is only slow.
	Claim string
}

// Action is what a node must do next.
type Action uint8

// The actions.
const (
	// Wait changes nothing.
	Wait Action = iota
	// Create creates a cluster, in which the node is a Voter.
	Create
	// Join asks the members in Decision.Via for a join token, and joins with it. See [AfterJoin].
	Join
	// Promote makes a Learner a Voter.
	Promote
	// Open makes the node a Member, which serves clients.
	Open
	// Discard moves the node's data aside, which makes it Empty.
	Discard
	// Exit ends the process without a write, because all that it knows is about another directory.
	Exit
)

// Decision is the result of one round of answers.
type Decision struct {
	Action Action
	// Via holds positions in the list, for Join.
	Via []int
	// Reason tells the operator what the node waits for, for Wait. On a Member it names the members that do not
	// fit, and is usually empty.
	Reason string
}

const (
	// createRounds is how many rounds in a row must have the same answers before a cluster is created. The answers
	// of one round are from different times, and data can move from a member that has not answered yet to one that
	// has. Two rounds with the same instances prove that all members were empty at once, between the rounds.
	createRounds = 2
	// DiscardRounds is the same for discarding. It gives a learner time to apply a promotion that is already in its
	// log, after which the cluster can continue without its creator.
	DiscardRounds = 25
)

// Machine makes the decisions of one node. Rounds must not overlap. It is not safe for concurrent use.
type Machine struct {
	list List
	self Item // zero if the node is not listed
	own  Status

	last   []Answer
	rounds int // how many rounds in a row had the answers in last

	callers   map[string]Status    // the nodes that have asked since the last round, by address
	outsiders map[string]bool      // the unlisted nodes with data that have asked this empty node, by name
	claimants map[string]*claimant // by listed address
	winners   map[string]Winner    // the rivals for which this node has halted, by address
	compared  bool                 // the node has been live for a round as a Member, and has not halted since
	dialled   int                  // for how many more rounds a call of Dialled counts
	misplaced bool                 // as View.misplaced has reported in the last round
	restored  bool                 // as given to SetRestored
}

// New returns the machine of the node with that name, and keeps list. Only a node with data may be missing from it.
func New(name string, list List) *Machine {
	return &Machine{
		list: list, self: list.named(name), own: Status{Name: name, List: list.String()},
		callers: map[string]Status{}, outsiders: map[string]bool{},
		claimants: map[string]*claimant{}, winners: map[string]Winner{},
	}
}

// SetList replaces the list between two rounds, and keeps it.
func (m *Machine) SetList(list List) {
	m.list = list
	m.self = list.named(m.own.Name)
	m.own.List = list.String()
	m.last = nil
}

// Become changes the node's state. instance must never have been used before.
func (m *Machine) Become(s State, instance string) {
	m.own.State = s
	m.own.Instance = instance
	if s == Empty {
		m.own.Cluster = ""
	} else {
		clear(m.outsiders)
	}
}

// State returns the state that Become has set.
func (m *Machine) State() State { return m.own.State }

// SetCluster records the identity of the node's data. voters are the first voters of the timeline. A promotion keeps
// the cluster's ID, so the timeline counts too: an empty node must not join the site that was given up. replaces is
// the value of Status.Replaces.
func (m *Machine) SetCluster(id [16]byte, timeline uint16, voters []uint64, replaces string) {
	before := m.own.Cluster
	m.own.Replaces = replaces
	m.own.Cluster = fmt.Sprintf("%x", id)
	if timeline > 0 {
		m.own.Cluster += fmt.Sprint("/", timeline)
		if len(voters) == 1 {
			m.own.Origin = voters[0]
		}
	}
	if m.own.Cluster != before {
		clear(m.winners)
	}
}

// Status returns what the node reports, given a fresh view.
func (m *Machine) Status(v View) Status {
	s := m.own
	if v.Swapped {
		return Status{Name: s.Name, List: s.List, State: Busy, Instance: s.Instance}
	}
	s.Live = v.live
	s.Serving = v.live && m.Serves()
	s.Waiting = !m.compared
	s.Halted = m.Halted() || v.misplaced(s, m.list)
	s.Standby = v.status.Standby
	s.Nodes = len(v.Members)
	s.Volume = v.volumeOf(s.Name)
	for _, id := range v.status.Configuration.Voters {
		s.Voters++
		peer := v.member(id).Addresses.Peer
		if id == v.status.Node || slices.ContainsFunc(m.list, func(x Item) bool { return x.Peer == peer }) {
			s.Listed++
		}
	}
	return s
}

// AfterJoin returns the state of a node that joins with a token from a node in the given state.
func AfterJoin(sponsor State) State {
	if sponsor == Member {
		return Member
	}
	return Learner
}

// Step decides on one round. own is the node's status from before it asked, and v its view from afterwards. answers
// has an item for each listed address, including this node's own.
func (m *Machine) Step(own Status, v View, answers []Answer) Decision {
	defer m.forgetRequests()
	answers = slices.Clone(answers)
	others, twin := m.callers, false
	for i, a := range answers {
		switch x := m.list[i]; {
		case x == m.self:
			// A node behind NAT may be unable to reach its own address, so only an answer from another node counts.
			twin = a.Problem == "" && a.Name == x.Name && a.Instance != own.Instance
			answers[i] = Answer{Status: own}
		case a.Problem != "":
		case a.Name != x.Name:
			answers[i] = Answer{Problem: fmt.Sprintf("has an address at which %q answers", a.Name)}
		default:
			others[x.Peer] = a.Status
		}
		answers[i].Name = m.list[i].Name
	}
	if !slices.Equal(answers, m.last) {
		m.last, m.rounds = answers, 0
	}
	m.rounds++
	m.dialled = max(0, m.dialled-1)
	switch {
	case v.Swapped || own.State == Busy:
		return Decision{Action: Exit}
	case own.State == Member:
		m.misplaced = v.misplaced(own, m.list)
		return m.stepMember(own, others)
	case own.State != Empty:
		return m.stepWithData(own, v.votes())
	case twin:
		m.rounds = 0
		return Decision{Reason: "another node with the name " + own.Name + " answers at this node's address"}
	}
	return m.stepEmpty(own)
}

// Settled reports whether the node serves or has halted. It can then pause for longer between its rounds.
func (m *Machine) Settled() bool { return m.Serves() || m.Halted() }

// sponsors returns the positions of the members whose cluster an empty node could join. If some of them serve clients,
// it leaves out the rest, so that a stray node does not hold up a replacement.
func (m *Machine) sponsors() []int {
	var all, serving []int
	for i, a := range m.last {
		if a.Cluster == "" || !m.listOf(a.Status).admits(m.self.Name, m.list) {
			continue
		}
		all = append(all, i)
		if a.Serving || a.Voters == 0 { // v0.4.0 reports neither
			serving = append(serving, i)
		}
	}
	if serving != nil {
		return serving
	}
	return all
}

func (m *Machine) stepEmpty(own Status) Decision {
	via := m.sponsors()
	for _, i := range via {
		if first := m.last[via[0]]; !sameCluster(first.Status, m.last[i].Status) {
			return Decision{Reason: fmt.Sprintf("%s and %s belong to different clusters; stop the wrong one",
				first.Name, m.last[i].Name)}
		}
	}
	if via != nil && m.self.Site != "" {
		// A member that lists only its own site could create a second cluster after that site has lost its data.
		via = slices.DeleteFunc(via, func(i int) bool { return m.last[i].State != Member || m.last[i].List != own.List })
		if len(via) == 0 {
			return Decision{Reason: "a standby joins once the cluster is open, through a member with the same list: " +
				m.unless(own, func(a Answer) bool { return a.State == Empty })}
		}
	}
	if via != nil {
		return Decision{Action: Join, Via: via}
	}
	missing := m.unless(own, func(a Answer) bool { return a.State == Empty && a.List == own.List })
	outsiders := m.awaitOutsiders()
	switch {
	case missing != "":
		return Decision{Reason: "no member offers a cluster to join, and not all are known to be empty: " + missing}
	case outsiders != "":
		return Decision{Reason: outsiders}
	case m.self != m.list[0] || m.rounds < createRounds:
		return Decision{Reason: "all members are empty, and " + m.list[0].Name + " is about to create the cluster"}
	}
	return Decision{Action: Create}
}

func (m *Machine) stepWithData(own Status, votes bool) Decision {
	if slices.ContainsFunc(m.last, func(a Answer) bool { return a.State == Member && a.Cluster == own.Cluster }) {
		return Decision{Action: Open}
	}
	if own.State == Learner && votes {
		return Decision{Action: Promote}
	}
	missing := m.unless(own, func(a Answer) bool {
		return (a.State == Voter && a.Cluster == own.Cluster) || m.list.named(a.Name).Site != ""
	})
	if missing == "" {
		return Decision{Action: Open}
	}
	// The creator is a Voter from the start. Without any Voter, it has lost its data while it had the only vote.
	lost := m.unless(own, func(a Answer) bool { return (a.State == Empty || a.State == Learner) && a.List == own.List })
	if lost == "" && m.rounds >= DiscardRounds {
		return Decision{Action: Discard}
	}
	return Decision{Reason: "the new cluster opens when all members vote: " + missing}
}

// unless describes the members whose answers are not ok. It returns "" if all are.
func (m *Machine) unless(own Status, ok func(Answer) bool) string {
	var all []string
	for _, a := range m.last {
		switch {
		case ok(a):
		case a.Problem != "":
			all = append(all, a.Name+" "+a.Problem)
		case a.State == Member && a.List != own.List && !m.listOf(a.Status).mayGrow():
			all = append(all, a.Name+" lists only itself, and admits nobody until it has the longer list")
		case a.List != own.List:
			all = append(all, fmt.Sprintf("%s lists other members (%s)", a.Name, a.List))
		case a.Cluster != "" && a.Cluster != own.Cluster:
			all = append(all, a.Name+" belongs to another cluster")
		case a.State == Learner:
			all = append(all, a.Name+" is catching up")
		default:
			all = append(all, a.Name+" is "+string(a.State))
		}
	}
	return strings.Join(all, "; ")
}
