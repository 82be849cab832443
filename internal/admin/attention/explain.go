package attention

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/oncemq/oncemq/internal/broker/state"
	"github.com/oncemq/oncemq/internal/input"
)

// maxYoung limits the sentences that Explain has about subscriptions that are not stalled.
const maxYoung = 10

// explanation is a list of sentences in which no sentence or command comes twice.
type explanation struct {
	lines []string
	said  map[string]bool
}

func (e *explanation) add(c Cure) {
	if key := cmp.Or(c.Command, c.Text); !e.said[key] {
		e.said[key] = true
		e.lines = append(e.lines, c.String())
	}
}

func (e *explanation) addIf(is bool, format string, args ...any) {
	if is {
		e.add(Cure{Text: fmt.Sprintf(format, args...)})
	}
}

// Explain returns the reasons that "why" prints for the address q. all has its problems of any age, and concerns
// describes those that SelectEarly has chosen.
func Explain(q *state.Watched, all []state.Problem, concerns []Concern) []string {
	e := explanation{lines: []string{}, said: map[string]bool{}}
	e.addAddress(q, all)
	for i := range concerns {
		c := &concerns[i]
		e.add(Cure{Text: c.Text})
		e.addCauses(c.Causes)
		for _, cure := range c.Cures {
			e.add(cure)
		}
	}
	most := len(e.lines) + maxYoung
	for i := 0; i < len(all) && len(e.lines) < most; i++ {
		e.addCauses(causesOf(&all[i]))
	}
	return e.lines
}

func (e *explanation) addCauses(causes []string) {
	for _, cause := range causes {
		e.add(Cure{Text: cause})
	}
}

// addAddress adds the reasons that belong to no single problem.
func (e *explanation) addAddress(q *state.Watched, all []state.Problem) {
	lacks := func(kind state.ProblemKind) bool {
		return !slices.ContainsFunc(all, func(p state.Problem) bool { return p.Kind == kind })
	}
	delayed := q.Delayed - q.OnHold
	for i := range all {
		if all[i].Kind == state.ProblemBehind {
			delayed -= min(delayed, all[i].Holders[0].Retrying)
		}
	}
	awaited := "their delivery time"
	if q.Topic && q.HeldBack {
		awaited += ", or for disk space as dead letters"
	}
	if q.Paused {
		e.add(Cure{"it is paused", Command(KindOf(&state.Problem{Topic: q.Topic})+" resume", q.Name)})
	}
	e.addIf((q.Full || q.Refusing) && lacks(state.ProblemFull), "it is full, so sends are refused or held back")
	e.addIf(q.Heaviest, "%q uses the most of the memory or disk space that is short", q.Name)
	e.addIf(q.HeldBack && lacks(state.ProblemHeldBack),
		"its senders are held back until it is consumed, or the cluster has room again")
	e.addIf(q.Duplicates > 0, "since this node started, it has stored %d and skipped %s, the last %v ago; "+
		"if those are no repeats, give each message its own duplicate ID",
		q.Stored, input.Counted(q.Duplicates, "duplicate"), seconds(q.LastDuplicate))
	e.addIf(delayed > 0, "%d are waiting for %s", delayed, awaited)
	e.addIf(q.Topic && q.Subscriptions == 0, "it has no direct subscriptions, so it stores nothing but scheduled messages")
	e.addIf(q.Topic && !q.Paused && q.Depth > q.InFlight+q.Delayed,
		"a message is kept until every subscription has consumed it: oncemq sub ls")
}
