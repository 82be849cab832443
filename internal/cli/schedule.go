package cli

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

func scheduleColumns() columns {
	f := adminapi.FieldsOf[adminapi.Schedule]()
	return columnsOf(&f.Name, &f.State, &f.Cron, &f.Zone, &f.To, &f.LastRun, &f.NextRun, &f.Unsent, &f.Cause).
		andWide(&f.Messages, &f.Owner, &f.Body, &f.Properties)
}

func scheduleCommand() *cobra.Command {
	add := onCluster("add NAME", `Create a schedule, and show its next three times
Its queue or topic must exist. The command needs feature level 11.`, addSchedule)
	set := onCluster("set NAME", `Change a schedule
Whatever you do not give stays as it is. New times count from now.`, setSchedule)
	for _, c := range []*cobra.Command{add, set} {
		c.Flags().String("to", "", "the queue or topic, as `ADDRESS`")
		c.Flags().String("cron", "", "the `TIMES`, as \"MINUTE HOUR DAY MONTH WEEKDAY\" in quotes")
		c.Flags().String("zone", "", "the time `ZONE`, such as Europe/Berlin (default UTC)")
		c.Flags().String("body", "", "the message's `TEXT` (default {})")
		c.Flags().StringArrayP("property", "p", nil,
			"application property as `NAME=VALUE`, or NAME= to remove it; may be repeated")
		c.Flags().String("owner", "", "suspend the schedule while this `USER` may not send to its address")
	}
	run := onCluster("run NAME", "Send a schedule's message now, with an ID of its own", runSchedule)
	run.Flags().String("key", "", "end the ID with `KEY`, so that a repeat is a duplicate (default: random)")
	pause := func(c *call) error {
		return change(c, adminapi.PauseSchedule(c.args[0]), "schedule "+c.args[0], "paused")
	}
	resume := func(c *call) error {
		return change(c, adminapi.ResumeSchedule(c.args[0]), "schedule "+c.args[0], "resumed")
	}
	return noun("schedule", `Send a message at recurring times
Each due time gives one message. After downtime, one message stands for all the missed times.`,
		add, set, lister(adminapi.ListSchedules(), "List the schedules, with their last and next runs", scheduleColumns()),
		inspector("NAME", "schedule", adminapi.ListSchedules(), scheduleColumns()),
		onCluster("pause NAME", "Pause a schedule; the times until it resumes are not due", pause),
		onCluster("resume NAME", "Resume a paused schedule", resume),
		run,
		destructive(onCluster("rewind NAME", `Make the times due again that a wrong clock has made a schedule send early
A time that had a message of its own has the same ID again. An inbox skips it, and so does its address while it
remembers that ID. The job runs again for all other times.`,
			rewindSchedule)),
		destructive(onCluster("rm NAME", "Remove a schedule; the messages that it has sent stay", removeSchedule)))
}

func addSchedule(c *call) error {
	var want adminapi.ScheduleSpec
	if err := editSchedule(c, &want); err != nil {
		return err
	}
	return putSchedule(c, c.api.OnlyNew(), want, "created")
}

func setSchedule(c *call) error {
	var want adminapi.ScheduleSpec
	api, err := adminapi.GetSchedule(c.args[0]).IfUnchanged(c.Context(), c.api, &want)
	if err != nil {
		return err
	}
	if err := editSchedule(c, &want); err != nil {
		return err
	}
	return putSchedule(c, api, want, "changed")
}

// editSchedule makes the changes that the flags ask for, and checks the result.
func editSchedule(c *call, want *adminapi.ScheduleSpec) error {
	texts := map[string]*string{
		"to": &want.To, "cron": &want.Cron, "zone": &want.Zone, "body": &want.Body, "owner": &want.Owner,
	}
	for flag, field := range texts {
		if c.Flags().Changed(flag) {
			*field = c.text(flag)
		}
	}
	if want.Properties == nil {
		want.Properties = map[string]string{}
	}
	properties, _ := c.Flags().GetStringArray("property") // both verbs declare it
	for _, p := range properties {
		name, value, ok := strings.Cut(p, "=")
		if !ok {
			return config.Fault("property", p, "no value", "NAME=VALUE")
		}
		want.Properties[name] = value
		if value == "" {
			delete(want.Properties, name)
		}
	}
	if _, err := want.Parse(c.args[0]); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	return nil
}

func putSchedule(c *call, api adminapi.Client, want adminapi.ScheduleSpec, done string) error {
	name := c.args[0]
	if err := c.checkOwnerFlag(); err != nil {
		return err
	}
	answer, err := adminapi.PutSchedule(name, want).Do(c.Context(), api)
	if err != nil {
		return err
	}
	f := adminapi.FieldsOf[adminapi.Schedule]()
	stored, _ := findOne(c, "schedule", adminapi.ListSchedules(), adminapi.Is(&f.Name, name)) // only for the warnings
	switch stored.State {
	case "suspended":
		c.PrintErrf("warning: schedule %s is suspended, because %s\n", name, stored.Cause)
	case "paused":
		c.PrintErrf("warning: schedule %s is paused; see oncemq schedule resume\n", name)
	}
	var times strings.Builder
	for _, at := range answer.Next {
		times.WriteString(at.Format("\n  Mon 2006-01-02 15:04 -07:00"))
	}
	return c.printResult(answer, "schedule %s was %s; its next times are:%s", name, done, times.String())
}

func runSchedule(c *call) error {
	answer, err := ask(c, adminapi.RunSchedule(c.args[0]).With(adminapi.WithKey(c.text("key"))))
	if err != nil {
		return err
	}
	return c.printResult(answer, "schedule %s has sent the message %s", answer.Name, answer.ID)
}

// warnOfSchedulesAhead names the schedules that wait after the cluster's time was set back.
func warnOfSchedulesAhead(c *call) {
	f := adminapi.FieldsOf[adminapi.Schedule]()
	// The time is set, so a failure of this look must not read as one of the command.
	ahead, _ := adminapi.ListSchedules().With(adminapi.Is(&f.Ahead, true)).All(c.Context(), c.api)
	for _, s := range ahead {
		c.PrintErrf("warning: schedule %s has run early, and waits until %s; see oncemq schedule rewind --help\n",
			s.Name, s.NextRun.Format(time.RFC3339))
	}
}

func rewindSchedule(c *call) error {
	const question = "Let schedule %s send the times again that it has sent early?"
	return confirmScheduleChange(c, question, adminapi.RewindSchedule(c.args[0]), "rewound")
}

func removeSchedule(c *call) error {
	return confirmScheduleChange(c, "Remove schedule %s?", adminapi.DeleteSchedule(c.args[0]), "removed")
}

// confirmScheduleChange makes a request after a question, whose format takes the schedule's name.
func confirmScheduleChange(c *call, question string, r adminapi.Request[adminapi.Done], done string) error {
	name := c.args[0]
	if c.is("dry-run") { // a real change must also work for an owner who may no longer see the schedule
		if err := tell(c, adminapi.GetSchedule(name)); err != nil {
			return err
		}
	}
	if err := c.confirm(question, name); err != nil {
		return err
	}
	return change(c, r, "schedule "+name, done)
}
