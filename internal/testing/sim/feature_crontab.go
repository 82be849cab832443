package sim

import (
	"slices"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

// Each of these schedules is due every minute, and its messages end in the queue with its name. Nobody reads those
// queues, and they remember no duplicate IDs, so they show every repeat (K18).
const (
	cronPlain  = "cron.plain"
	cronFull   = "cron.full"   // its queue takes one message, until the faults end
	cronUnread = "cron.unread" // it sends to cronTopic, which leads nowhere until the faults end
	cronOwned  = "cron.owned"  // its owner is no user, until the faults end
	cronPaused = "cron.paused" // it is paused for good

	cronTopic = "cron.topic"
)

var cronNames = []string{cronPlain, cronFull, cronUnread, cronOwned, cronPaused}

// cronRun is the state of a run with schedules.
type cronRun struct {
	operator
	ready bool // all schedules exist
	// created has the times from which the schedules count, and atPause the messages of cronPaused when it was paused.
	created map[string]int64
	atPause *uint64
	// restarted is set once an operator has set the time back so far that the schedules repeat their times.
	restarted bool
	crashedAt time.Duration
}

func everyMinute(name, to, owner string) command.Command {
	return &command.SchedulePut{Schedule: command.Schedule{
		Name: name, To: to, Cron: "* * * * *", Zone: "UTC", Owner: owner, Body: "{}",
	}}
}

// startSchedules creates the schedules, and makes the faults last for several due times.
func (w *simulation) startSchedules() {
	if !w.cfg.Schedules || w.knobs.firstLevel != 0 || w.knobs.smallDisk {
		return
	}
	w.knobs.length += 130 * time.Second
	x := &cronRun{operator: operator{w: w.cluster}, created: map[string]int64{}}
	w.checker.cron = x
	setup := []command.Command{
		&command.PolicyPut{Pattern: "cron.#", Values: []command.PolicyValue{{Setting: command.DuplicateIDs}}},
		&command.PolicyPut{Pattern: cronFull, Values: []command.PolicyValue{{Setting: command.MaxMessages, Number: 1}}},
		&command.QueueCreate{Name: cronTopic, Routing: command.Multicast},
	}
	for _, name := range cronNames {
		setup = append(setup, &command.QueueCreate{Name: name})
	}
	x.inOrder(append(setup,
		everyMinute(cronPlain, cronPlain, ""), everyMinute(cronFull, cronFull, ""), everyMinute(cronUnread, cronTopic, ""),
		everyMinute(cronOwned, cronOwned, "nobody"), everyMinute(cronPaused, cronPaused, ""),
		&command.ScheduleChange{Name: cronPaused, Action: command.SchedulePause},
	), func() { x.ready = true })
}

// inOrder sends the commands one after the other, and then calls done. It gives up if the cluster has no room.
func (x *cronRun) inOrder(commands []command.Command, done func()) {
	if len(commands) == 0 {
		done()
		return
	}
	x.ask(func() command.Command { return commands[0] }, func(e command.Effect) {
		if e.Refusal == nil {
			x.inOrder(commands[1:], done)
		}
	})
}

// afterApply checks a node's schedules, and often crashes a leader that is about to send. x may be nil.
func (x *cronRun) afterApply(n *node) {
	if x == nil {
		return
	}
	w, m := x.w, n.step.Machine()
	x.restarted = x.restarted || m.TimeSet().From-m.TimeSet().To > (3*time.Hour-time.Minute).Milliseconds()
	for _, name := range cronNames {
		s, _ := m.Schedule(name)
		if s.Due == 0 && s.Through != 0 && !s.Paused {
			x.created[name] = s.Through
		}
		if s.Paused && x.atPause == nil {
			x.atPause = &s.Messages
		}
		switch {
		case s.Due > m.Clocks().Wall && m.Clocks().Sets == 0:
			w.fail("K18", "n%d: schedule %s has run ahead of the cluster's time: %+v", n.id, name, s)
		case s.Owner != "" && s.Messages > 0, s.Paused && s.Messages != *x.atPause:
			w.fail("K18", "n%d: schedule %s has sent while it was suspended or paused: %+v", n.id, name, s)
		case s.Failure != "":
			w.count("schedule blocked: " + name)
		}
	}
	due := m.DueSchedules(1)
	if n.leads && !w.healed && len(due) > 0 && due[0].Failure == "" && w.now > x.crashedAt+10*time.Second {
		x.crashedAt = w.now
		n.after(w.between(0, 8*time.Millisecond), func() {
			if !w.healed {
				w.count("schedule: leader crashes at a due time")
				n.crash(false)
				n.restartLater()
			}
		})
	}
}

// finish removes what blocks the schedules, and checks that they catch up. x may be nil.
func (x *cronRun) finish() {
	if x == nil || !x.ready || len(x.w.violations) > 0 {
		return
	}
	w, freed := x.w, false
	x.inOrder([]command.Command{
		&command.PolicyDelete{Pattern: cronFull}, everyMinute(cronOwned, cronOwned, ""),
		&command.RoutePut{Route: command.Route{Name: cronUnread, From: cronTopic, To: cronUnread}},
	}, func() { freed = true })
	w.runUntil(w.now+time.Minute, func() bool { return freed })
	if !freed { // the answer to a repeated removal is a refusal
		return
	}
	now := slices.MinFunc(w.nodes, func(a, b *node) int { return int(a.wall() - b.wall()) }).wall()
	lags := func(name string) bool {
		s, _ := w.machine().Schedule(name)
		return !s.Paused && (s.Unsent > 0 || s.Next <= now)
	}
	w.runUntil(w.now+time.Minute, func() bool { return w.machine() != nil && !slices.ContainsFunc(cronNames, lags) })
	if at := slices.IndexFunc(cronNames, lags); at >= 0 {
		s, _ := w.machine().Schedule(cronNames[at])
		w.fail("K18", "a schedule has not caught up with %d: %+v", now, s)
	}
	x.check()
}

// check compares the messages on every running node with the due times. x may be nil.
func (x *cronRun) check() {
	if x == nil || x.restarted {
		return
	}
	for _, n := range x.w.nodes {
		for i := 0; n.up && i < len(cronNames); i++ {
			if s, ok := n.step.Machine().Schedule(cronNames[i]); ok && !s.Paused {
				x.checkMessages(n, &s)
			}
		}
	}
}

// checkMessages checks that the messages and the unsent times of a schedule cover each minute once.
func (x *cronRun) checkMessages(n *node, s *state.ScheduleInfo) {
	const minute = 60_000
	m := n.step.Machine()
	list, incarnation, _, unread, _ := m.Browse(nil, s.Name, 0, 0, command.MaxBrowsed, nil)
	covered := int64(0) // the last minute that is accounted for, or 0 if that is not known
	if m.Clocks().Sets == 0 {
		covered = x.created[s.Name] / minute * minute
	}
	for _, b := range list {
		stored, err := n.step.Message(nil, incarnation, b.Position)
		if err != nil {
			return // its disk has a lasting fault
		}
		head := msgcodec.SplitHead(stored)
		text, _ := head.Property("schedule_due").Text()
		id, _ := head.MessageID().Text()
		due, _ := time.Parse(time.RFC3339, string(text))
		count := head.Property("schedule_count").Integer()
		if count < 1 || string(id) != "schedule:"+s.Name+":"+string(text) ||
			(covered != 0 && due.UnixMilli() != covered+count*minute) {
			x.w.fail("K18", "n%d: %s stands for %d times, and follows %v", n.id, id, count, time.UnixMilli(covered).UTC())
		}
		covered = due.UnixMilli()
		x.w.count("schedule: message")
		if count > 1 {
			x.w.count("schedule: one message for several times")
		}
	}
	if !unread && covered != 0 && s.Due != 0 && covered+int64(s.Unsent)*minute != s.Due {
		x.w.fail("K18", "n%d: the messages end at %d, which leaves due times out: %+v", n.id, covered, s)
	}
}
