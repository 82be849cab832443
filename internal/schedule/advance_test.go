package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/statetest"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testkit"
)

// cluster is a state with a leader. It has the queue q, which remembers no duplicate IDs, and starts at midnight.
type cluster struct {
	*statetest.Node
	t    *testing.T
	news []command.ScheduleNews
}

var midnight = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func newCluster(t *testing.T) *cluster {
	c := &cluster{Node: statetest.New(command.Level), t: t}
	c.Now = midnight.UnixMilli()
	c.must(&command.QueueCreate{Name: "q"})
	c.must(&command.PolicyPut{Pattern: "#", Values: []command.PolicyValue{{Setting: command.DuplicateIDs}}})
	return c
}

func (c *cluster) note(effects []command.Effect) {
	c.t.Helper()
	for _, e := range effects {
		if e.Refusal != nil {
			c.t.Fatal(e.Refusal.Description)
		}
		if news, ok := e.Detail.(*command.ScheduleNews); ok {
			c.news = append(c.news, *news)
		}
	}
}

func (c *cluster) must(x command.Command) {
	c.t.Helper()
	c.note(c.Apply(x))
	c.lead()
}

func (c *cluster) put(cron, to, owner string) {
	c.t.Helper()
	c.must(&command.SchedulePut{Schedule: command.Schedule{Name: "s", To: to, Cron: cron, Owner: owner, Body: "{}"}})
}

// lead does the leader's work until none is left, and returns the number of entries. Each command is applied twice.
func (c *cluster) lead() (entries int) {
	for ; entries < 1000; entries++ {
		var commands []command.Command
		for _, x := range Advance(c.Machine.DueSchedules(Batch), c.Machine.Clocks().Wall) {
			commands = append(commands, x, x)
		}
		switch {
		case len(commands) > 0:
			c.note(c.ApplyAsLeader(commands...))
		case c.Due():
			c.Tick()
		default:
			return entries
		}
	}
	c.t.Fatal("the work does not end")
	return entries
}

// at restarts the node at a time after midnight.
func (c *cluster) at(d time.Duration) {
	c.Reload()
	c.Now = midnight.Add(d).UnixMilli()
	c.lead()
}

// want compares the messages in q, each written as its due time of day and its count.
func (c *cluster) want(messages ...string) {
	c.t.Helper()
	var got []string
	list, inc, _, _, _ := c.Machine.Browse(nil, "q", 0, 0, 100, nil)
	for _, m := range list {
		stored, err := c.Message(nil, inc, m.Position)
		testkit.Must(c.t, err)
		head := message.SplitHead(stored)
		if due, _ := head.Property(DueProperty).Text(); due != nil {
			got = append(got, fmt.Sprintf("%s x%d", due[11:16], head.Property(CountProperty).Integer()))
		}
	}
	if !slices.Equal(got, messages) {
		c.t.Fatalf("q has %q, want %q", got, messages)
	}
}

func TestOneMessageStandsForTheTimesOfADowntime(t *testing.T) {
	c := newCluster(t)
	c.put("* * * * *", "q", "")
	c.at(time.Minute - time.Millisecond)
	c.want()
	c.at(time.Minute)
	c.at(30*24*time.Hour + 90*time.Second)
	c.want("00:01 x1", "00:01 x43200")
	if want := []command.ScheduleNews{{Name: "s", To: "q", Count: 43200}}; !slices.Equal(c.news, want) {
		t.Errorf("the events are %+v", c.news)
	}
}

func TestDueTimesWaitWhileTheyCannotBeSent(t *testing.T) {
	bob := command.Subject{Name: "bob"}
	sends := command.Access{Grants: []command.Grant{{Pattern: "q", Perms: command.PermSend}}}
	full := &command.PolicyPut{Pattern: "q", Values: []command.PolicyValue{{Setting: command.MaxBytes, Number: 10}}}
	for cause, x := range map[string]struct {
		to          string
		block, free command.Command
	}{
		"no queue":            {"q", &command.QueueDelete{Name: "q"}, &command.QueueCreate{Name: "q"}},
		"takes 10 in all":     {"q", full, &command.PolicyDelete{Pattern: "q"}},
		"no subscription":     {"t", &command.RouteDelete{Name: "r"}, route},
		"the send permission": {"q", grant(bob, command.Access{}), grant(bob, sends)},
	} {
		t.Run(cause, func(t *testing.T) {
			c := newCluster(t)
			c.must(&command.QueueCreate{Name: "t", Routing: command.Multicast})
			if x.to == "t" {
				c.must(route)
			}
			c.must(&command.UserPut{Rule: command.UserNew, Name: "bob"})
			c.must(grant(bob, sends))
			c.put("0 * * * *", x.to, map[string]string{"q": "bob"}[x.to])
			c.must(x.block)
			c.at(time.Hour)
			c.at(3 * time.Hour)
			c.want()
			if s, _ := c.Machine.Schedule("s"); s.Unsent != 3 || !strings.Contains(s.Cause(), cause) {
				t.Errorf("%+v", s)
			}
			c.must(x.free)
			c.at(3*time.Hour + 30*time.Second)
			c.at(4 * time.Hour)
			c.want("03:00 x3", "04:00 x1")
			if len(c.news) != 3 || !strings.Contains(c.news[0].Cause, cause) || c.news[1].Cause != "" {
				t.Errorf("the events are %+v", c.news)
			}
		})
	}
}

var route = &command.RoutePut{Route: command.Route{Name: "r", From: "t", To: "q"}}

func grant(to command.Subject, access command.Access) command.Command {
	return &command.AccessPut{Subject: to, Access: access, Revision: command.AnyRevision}
}

func TestChangesNeitherRepeatNorDropADueTime(t *testing.T) {
	c := newCluster(t)
	c.put("0 * * * *", "q", "")
	c.Now += time.Hour.Milliseconds() // each change comes before the leader has seen the due time
	c.put("0 * * * *", "q", "")
	c.Now += time.Hour.Milliseconds()
	c.put("30 * * * *", "q", "")
	c.want("01:00 x1", "02:00 x1")
	c.at(150 * time.Minute)
	c.must(&command.ScheduleChange{Name: "s", Action: command.SchedulePause})
	c.at(5 * time.Hour)
	c.put("30 * * * *", "q", "")
	c.at(6 * time.Hour)
	c.must(&command.ScheduleChange{Name: "s", Action: command.ScheduleResume})
	c.at(7 * time.Hour)
	c.must(&command.ScheduleChange{Name: "s", Action: command.ScheduleDelete})
	c.at(9 * time.Hour)
	c.want("01:00 x1", "02:00 x1", "02:30 x1", "06:30 x1")
}

// An earlier leader has other zone data, or this one has none.
func TestLeadersNeedNotAgreeOnZones(t *testing.T) {
	for _, next := range []time.Duration{time.Hour, 3 * time.Hour} {
		c := newCluster(t)
		c.put("0 2 * * *", "q", "")
		s, _ := c.Machine.Schedule("s")
		s.Next = midnight.Add(next).UnixMilli()
		c.ApplyAsLeader(&command.ScheduleAdvance{Name: "s", Revision: s.Revision, Progress: s.ScheduleProgress})
		for hour := range time.Duration(5) {
			c.at(hour * time.Hour)
		}
		c.want("02:00 x1")
	}
	c := newCluster(t)
	c.must(&command.SchedulePut{Schedule: command.Schedule{Name: "s", To: "q", Cron: "0 2 * * *", Zone: "Mars/Gale"}})
	if s, _ := c.Machine.Schedule("s"); !strings.Contains(s.Cause(), "Mars/Gale") {
		t.Errorf("%+v", s)
	}
}

func TestTimeThatIsSetBackRepeatsRunsOnlyIfTheyAreFarAhead(t *testing.T) {
	for ahead, next := range map[time.Duration]time.Duration{2 * time.Hour: 3 * time.Hour, 400 * time.Hour: time.Hour} {
		c := newCluster(t)
		c.put("0 * * * *", "q", "")
		c.at(ahead)
		c.note(c.Apply(&command.SetTime{Wall: midnight.Add(time.Minute).UnixMilli()}))
		s, _ := c.Machine.Schedule("s")
		if got := advance(&s, s.Through).Progress.Next; got != midnight.Add(next).UnixMilli() || s.Unsent != 0 {
			t.Errorf("after a clock that was %v ahead, the next time is %v: %+v", ahead, time.UnixMilli(got).UTC(), s)
		}
	}
}

func TestTenThousandSchedulesNeedNoEntryUntilTheyAreDue(t *testing.T) {
	const schedules = 10_000
	c := newCluster(t)
	var puts []command.Command
	for i := range schedules {
		puts = append(puts, &command.SchedulePut{Schedule: command.Schedule{Name: fmt.Sprint(i), To: "q", Cron: "@daily"}})
	}
	for batch := range slices.Chunk(puts, 1000) {
		c.note(c.Apply(batch...))
	}
	c.lead()
	c.Now += 24*time.Hour.Milliseconds() - 1
	if entries := c.lead(); entries != 0 {
		t.Errorf("%d entries in an idle day", entries)
	}
	c.Now++
	entries := c.lead()
	if q, _ := c.Machine.Queue("q"); q.Depth != schedules || entries < schedules/Batch {
		t.Errorf("%d messages in %d entries", q.Depth, entries)
	}
}
