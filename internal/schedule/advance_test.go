package schedule

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/message"
	"github.com/oncemq/oncemq/internal/testing/statetest"
	"github.com/oncemq/oncemq/internal/testing/testkit"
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

// setTime corrects the clocks and the cluster's time.
func (c *cluster) setTime(d time.Duration) {
	c.t.Helper()
	c.Now = midnight.Add(d).UnixMilli()
	c.must(&command.SetTime{Wall: c.Now})
}

func (c *cluster) wantAhead(want bool) {
	c.t.Helper()
	if s, _ := c.Machine.Schedule("s"); s.IsAhead() != want || (s.Cause() != "") != want {
		c.t.Fatalf("%+v", s)
	}
}

func TestTimeThatIsSetBackRepeatsNoDueTime(t *testing.T) {
	for _, hours := range []time.Duration{2, 4, 30, 9000} {
		c := newCluster(t)
		c.put("0 * * * *", "q", "")
		c.at(hours * time.Hour)
		early := fmt.Sprintf("%02d:00 x%d", hours%24, hours)
		c.setTime(time.Minute)
		c.wantAhead(true)
		c.must(&command.ScheduleChange{Name: "s", Action: command.SchedulePause})
		c.setTime(0)
		c.must(&command.ScheduleChange{Name: "s", Action: command.ScheduleResume})
		c.put("0 */1 * * *", "q", "")
		c.at(time.Hour - time.Minute)
		c.wantAhead(true)
		c.at(hours * time.Hour)
		c.want(early)
		c.wantAhead(false)
		c.at((hours + 1) * time.Hour)
		c.want(early, fmt.Sprintf("%02d:00 x1", (hours+1)%24))
	}
}

func TestTimeThatIsSetBackSkipsNoDueTime(t *testing.T) {
	c := newCluster(t)
	c.Now += 400 * time.Hour.Milliseconds()
	c.put("0 * * * *", "q", "")
	c.setTime(time.Minute)
	c.at(time.Hour)
	c.want("01:00 x1")

	c.must(&command.QueueDelete{Name: "q"})
	c.at(10 * time.Hour)
	c.setTime(2 * time.Hour)
	c.must(&command.QueueCreate{Name: "q"})
	c.at(3 * time.Hour)
	c.at(4 * time.Hour)
	c.want("03:00 x2", "04:00 x1")
	c.wantAhead(false)
}

func TestUnsentTimeSurvivesAPauseUnderAWrongClock(t *testing.T) {
	c := newCluster(t)
	c.put("0 * * * *", "q", "")
	c.must(&command.QueueDelete{Name: "q"})
	c.at(time.Hour)
	c.must(&command.ScheduleChange{Name: "s", Action: command.SchedulePause})
	c.at(5 * time.Hour)
	c.must(&command.ScheduleChange{Name: "s", Action: command.ScheduleResume})
	c.at(100 * time.Hour)
	c.setTime(6 * time.Hour)
	c.must(&command.QueueCreate{Name: "q"})
	c.at(7 * time.Hour)
	c.want("07:00 x3")
}

func TestChangeUnderAWrongClockKeepsNoFutureTime(t *testing.T) {
	pause := &command.ScheduleChange{Name: "s", Action: command.SchedulePause}
	retime := &command.SchedulePut{Schedule: command.Schedule{Name: "s", To: "q", Cron: "15 * * * *", Body: "{}"}}
	for _, x := range []struct {
		change command.Command
		now    time.Duration
		want   []string
	}{
		{pause, 30 * time.Minute, nil},
		{retime, 30 * time.Minute, nil},
		{pause, 70 * time.Minute, []string{"01:00 x1"}},
		{retime, 80 * time.Minute, []string{"01:15 x2"}},
	} {
		c := newCluster(t)
		c.put("0 * * * *", "q", "")
		c.must(&command.QueueDelete{Name: "q"})
		c.at(100 * time.Hour)
		c.must(x.change)
		c.Reload()
		c.setTime(x.now)
		c.must(&command.QueueCreate{Name: "q"})
		c.must(&command.ScheduleChange{Name: "s", Action: command.ScheduleResume})
		c.at(x.now + time.Minute)
		c.want(x.want...)
		c.wantAhead(false)
	}
}

func TestRewindMakesTheEarlyTimesDueAgain(t *testing.T) {
	c := newCluster(t)
	c.put("0 * * * *", "q", "")
	c.at(400 * time.Hour)
	c.setTime(time.Minute)
	rewind := &command.ScheduleChange{Name: "s", Action: command.ScheduleRewind}
	c.must(rewind)
	c.wantAhead(false)
	c.at(time.Hour)
	c.Now = midnight.Add(2 * time.Hour).UnixMilli()
	c.must(rewind) // a repeat, just before the leader sees a due time
	c.want("16:00 x400", "01:00 x1", "02:00 x1")
	if len(c.news) != 3 || !strings.Contains(c.news[1].Cause, "wrong clock") || c.news[2].Cause != "" {
		t.Errorf("the events are %+v", c.news)
	}
}

func TestTenThousandSchedulesNeedNoEntryUntilTheyAreDue(t *testing.T) {
	testkit.Slow(t)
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
