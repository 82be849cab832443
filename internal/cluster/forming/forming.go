// Package forming decides how nodes with the same list of members become one cluster. It does no I/O and reads no
// clock. A node asks all listed members for their [Status], gives the answers to [Machine.Step], carries out the
// decision, and repeats that until it is a [Member]. Package node does so with real nodes, and package sim with
// simulated ones.
//
// Invariants:
//
//   - A cluster is created only after a moment at which every listed member was empty.
//   - A new cluster serves no client before every listed member of the main site has recorded on disk that it
//     votes. The members of the other site join only after that.
//   - A node discards its data only if no listed member has that record. So no client was served, unless every member
//     has lost its data since.
package forming

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/testkit/mutant"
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
}

// Answer is the result of asking one listed member. Problem is set if there is no Status.
type Answer struct {
	Status
	Problem string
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
	// Discard deletes the node's data, which makes it Empty.
	Discard
)

// Decision is the result of one round of answers.
type Decision struct {
	Action Action
	// Via holds positions in the list, for Join.
	Via []int
	// Reason tells the operator what the node waits for, for Wait.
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

// Machine makes the decisions of one node. Rounds must not overlap.
type Machine struct {
	// Names are the listed members, and Self is this node's position among them.
	Names []string
	Self  int
	// Remote is true at the positions of the members that are not at the main site. It may be nil.
	Remote []bool

	last   []Answer
	rounds int // how many rounds in a row had the answers in last
}

// AfterJoin returns the state of a node that joins with a token from a node in the given state.
func AfterJoin(sponsor State) State {
	if sponsor == Member {
		return Member
	}
	return Learner
}

// Step decides on one round. answers has an item for each listed address, including this node's own. votes reports
// whether the node is a voter in a Raft configuration that is not joint.
func (m *Machine) Step(own Status, votes bool, answers []Answer) Decision {
	answers = slices.Clone(answers)
	for i, a := range answers {
		if a.Problem == "" && a.Name != m.Names[i] {
			answers[i] = Answer{Problem: fmt.Sprintf("has an address at which %q answers", a.Name)}
		}
		answers[i].Name = m.Names[i]
	}
	// A node behind NAT may be unable to reach its own address, so only an answer from another node counts.
	twin := answers[m.Self].Problem == "" && answers[m.Self].Instance != own.Instance
	answers[m.Self] = Answer{Status: own}
	if !slices.Equal(answers, m.last) {
		m.last, m.rounds = answers, 0
	}
	m.rounds++
	switch {
	case own.State != Empty:
		return m.stepWithData(own, votes)
	case twin:
		m.rounds = 0
		return Decision{Reason: "another node with the name " + own.Name + " answers at this node's address"}
	}
	return m.stepEmpty(own)
}

func (m *Machine) stepEmpty(own Status) Decision {
	var via []int
	for i, a := range m.last {
		if a.Cluster == "" {
			continue
		}
		if via = append(via, i); a.Cluster != m.last[via[0]].Cluster {
			return Decision{Reason: fmt.Sprintf("%s and %s belong to different clusters; stop the wrong one",
				m.Names[via[0]], a.Name)}
		}
	}
	if via != nil && m.remote(m.Self) {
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
	missing := m.unless(own, func(a Answer) bool {
		return a.State == Empty && a.List == own.List || a.Problem != "" && mutant.On(mutant.SilentIsEmpty)
	})
	switch {
	case missing != "":
		return Decision{Reason: "no member offers a cluster to join, and not all are known to be empty: " + missing}
	case m.Self != 0 || m.rounds < createRounds && !mutant.On(mutant.OneRoundOfAnswers):
		return Decision{Reason: "all members are empty, and " + m.Names[0] + " is about to create the cluster"}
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
		return a.State == Voter && a.Cluster == own.Cluster || m.remote(slices.Index(m.Names, a.Name))
	})
	if missing == "" || own.State == Voter && mutant.On(mutant.OpenBeforeAllVote) {
		return Decision{Action: Open}
	}
	// The creator is a Voter from the start. Without any Voter, it has lost its data while it had the only vote.
	lost := m.unless(own, func(a Answer) bool { return (a.State == Empty || a.State == Learner) && a.List == own.List })
	if lost == "" && m.rounds >= DiscardRounds {
		return Decision{Action: Discard}
	}
	return Decision{Reason: "the new cluster opens when all members vote: " + missing}
}

func (m *Machine) remote(i int) bool { return i >= 0 && i < len(m.Remote) && m.Remote[i] }

// unless describes the members whose answers are not ok. It returns "" if all are.
func (m *Machine) unless(own Status, ok func(Answer) bool) string {
	var all []string
	for i, a := range m.last {
		switch {
		case ok(a):
		case a.Problem != "":
			all = append(all, m.Names[i]+" "+a.Problem)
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
