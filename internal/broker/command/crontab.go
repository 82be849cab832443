package command

import "github.com/oncemq/oncemq/internal/varint"

// Schedule defines a message that the cluster sends at recurring times. The state interprets only Name, To and Owner.
// The leader computes the times and composes each message.
type Schedule struct {
	Name, To string
	// Cron is a cron expression, and Zone the name of its time zone.
	Cron, Zone string
	// Owner is the user whose permission the schedule depends on. It is empty for a schedule of the cluster.
	Owner string
	Body  string
	// Properties has names and values, sorted by name.
	Properties [][2]string
}

const (
	// MaxSchedules limits the schedules of a cluster.
	MaxSchedules = 20_000
	// MaxScheduleBytes limits the Size of a schedule.
	MaxScheduleBytes = 32 << 10
)

// Size returns the length of the schedule's encoding.
func (s *Schedule) Size() int { return len(AppendSchedule(nil, s)) }

// AppendSchedule appends the encoding of a schedule, which the log and the stored state share.
func AppendSchedule(dst []byte, s *Schedule) []byte {
	for _, text := range [...]string{s.Name, s.To, s.Cron, s.Zone, s.Owner, s.Body} {
		dst = appendString(dst, text)
	}
	dst = appendUint(dst, uint64(len(s.Properties)))
	for _, p := range s.Properties {
		dst = appendString(appendString(dst, p[0]), p[1])
	}
	return dst
}

// ReadSchedule reads what AppendSchedule wrote. An error stays in v.
func ReadSchedule(v *varint.Reader) Schedule {
	s := Schedule{Name: v.Text(), To: v.Text(), Cron: v.Text(), Zone: v.Text(), Owner: v.Text(), Body: v.Text()}
	for range v.UintUpTo(uint64(v.Len() / 2)) {
		s.Properties = append(s.Properties, [2]string{v.Text(), v.Text()})
	}
	return s
}

// ScheduleProgress says how far a schedule has come. Its times are wall-clock times in ms.
type ScheduleProgress struct {
	// Through is the time up to which all due times are sent or counted in Unsent.
	Through int64
	// Next is the first due time after Through. It equals Through until the leader has computed it.
	Next int64
	// Unsent counts the due times that the next message will stand for. Due is the latest due time so far, or 0.
	Unsent uint64
	Due    int64
}

// AppendScheduleProgress appends the encoding that the log and the stored state share.
func AppendScheduleProgress(dst []byte, p ScheduleProgress) []byte {
	return appendInt(appendUint(appendInt(appendInt(dst, p.Through), p.Next), p.Unsent), p.Due)
}

// ReadScheduleProgress reads what AppendScheduleProgress wrote. An error stays in v.
func ReadScheduleProgress(v *varint.Reader) ScheduleProgress {
	return ScheduleProgress{Through: v.Int(), Next: v.Int(), Unsent: v.Uint(), Due: v.Int()}
}

// SchedulePut creates or replaces a schedule. EffectQueue answers it, with Existed if it replaced one, and in Wall with
// the time after which its next due times lie.
type SchedulePut struct {
	Request  uint64
	Schedule Schedule
	// OnlyNew refuses to replace a schedule.
	OnlyNew bool
	// By is the user that asks. It is empty if that user may manage the cluster.
	By      string
	Expects Fingerprint
}

// KindSchedulePut is the kind of SchedulePut.
const KindSchedulePut Kind = 84

func init() { register[SchedulePut]() }

// Header implements Command.
func (c *SchedulePut) Header() Header {
	return Header{Kind: KindSchedulePut, Level: Level11, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *SchedulePut) append(dst []byte) []byte {
	dst = AppendSchedule(appendUint(dst, c.Request), &c.Schedule)
	return appendGuard(appendString(appendBool(dst, c.OnlyNew), c.By), c.Expects)
}

func (c *SchedulePut) decode(r *reader) {
	*c = SchedulePut{Request: r.Uint(), Schedule: ReadSchedule(&r.Reader), OnlyNew: r.bool(), By: r.Text()}
	c.Expects = readGuard[Fingerprint](r)
}

// ScheduleAction is what a ScheduleChange does.
type ScheduleAction uint8

// The actions on a schedule. ScheduleRun sends a message that stands for no due time. ScheduleRewind makes the
// times due again that a wrong clock has made it send early.
const (
	ScheduleDelete ScheduleAction = iota
	SchedulePause
	ScheduleResume
	ScheduleRun
	ScheduleRewind
)

// ScheduleChange deletes, pauses, resumes, runs or rewinds a schedule. EffectQueue answers it.
type ScheduleChange struct {
	Request uint64
	Name    string
	Action  ScheduleAction
	// By is as in SchedulePut.
	By string
	// Message is what ScheduleRun sends. It shares memory with the record.
	Message []byte
	Expects Fingerprint
}

// KindScheduleChange is the kind of ScheduleChange.
const KindScheduleChange Kind = 85

func init() { register[ScheduleChange]() }

// Header implements Command.
func (c *ScheduleChange) Header() Header {
	return Header{Kind: KindScheduleChange, Level: Level11, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *ScheduleChange) append(dst []byte) []byte {
	dst = appendString(appendUint(dst, c.Request), c.Name)
	dst = appendUint(dst, uint64(c.Action))
	return appendGuard(appendBytes(appendString(dst, c.By), c.Message), c.Expects)
}

func (c *ScheduleChange) decode(r *reader) {
	*c = ScheduleChange{
		Request: r.Uint(), Name: r.Text(), Action: ScheduleAction(r.UintUpTo(uint64(ScheduleRewind))), By: r.Text(),
		Message: r.Bytes(),
	}
	c.Expects = readGuard[Fingerprint](r)
}

// ScheduleAdvance is the leader's command that moves a schedule on, and sends its message. Nothing answers it.
type ScheduleAdvance struct {
	Name string
	// Revision is that of the schedule from which the leader has computed the rest. With any other, the command is
	// ignored, so a repeat is harmless.
	Revision uint64
	Progress ScheduleProgress
	// Message stands for the unsent due times of Progress. It is empty if there are none, or if the leader has more of
	// them to count. It shares memory with the record.
	Message []byte
	// Failure says why the leader cannot compute the times. It is usually empty.
	Failure string
}

// KindScheduleAdvance is the kind of ScheduleAdvance.
const KindScheduleAdvance Kind = 86

func init() { register[ScheduleAdvance]() }

// Header implements Command.
func (c *ScheduleAdvance) Header() Header {
	return Header{Kind: KindScheduleAdvance, Level: Level11, From: FromLeader}
}

func (c *ScheduleAdvance) append(dst []byte) []byte {
	dst = AppendScheduleProgress(appendUint(appendString(dst, c.Name), c.Revision), c.Progress)
	return appendString(appendBytes(dst, c.Message), c.Failure)
}

func (c *ScheduleAdvance) decode(r *reader) {
	*c = ScheduleAdvance{
		Name: r.Text(), Revision: r.Uint(), Progress: ReadScheduleProgress(&r.Reader), Message: r.Bytes(),
		Failure: r.Text(),
	}
}

// ScheduleNews is the Detail of an EffectSchedule. The schedule has sent one message for several due times if Count is
// set. Otherwise it has become unable to send if Cause is set, and else able to send again.
type ScheduleNews struct {
	Name, To, Cause string
	Count           uint64
}
