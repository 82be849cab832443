package received

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A database restore undoes work, but not the messages that it has sent. If such a message comes back to the inbox, as
// when it was postponed, it must count only if the work sends it again. So it carries its lineage in a note, which
// docs/reference/amqp-extensions.md describes. Python's client must find the same values.

const (
	lineagePrefix = "work:"
	maxSteps      = 31 // v0.6.0 also writes 32, and refuses such a message if it lacks the rows of its steps
	nameDigits    = 16
)

var newWorkMark = regexp.MustCompile("#replay-[0-9a-f]{12}")

// Lineage is the chain of work that has led to a message.
type Lineage struct {
	// Steps has the oldest first. Each is the name of a Work, a dot, and the key of a message that it sent.
	Steps []string
	// Time is that of the last step, in ms since 1970.
	Time int64
	// OwnID is set if the program chose the message's ID or an earlier one, so that other work could send it too.
	OwnID bool
	// IsCut is set if steps after the first may be missing.
	IsCut bool
}

// Work is one attempt of an inbox to handle a message. It is safe for concurrent use.
type Work struct {
	// Name is equal in all attempts, also for a replayed copy.
	Name string
	// Cause is the CauseAnnotation of what the work sends through an outbox.
	Cause string
	// Lineage is that of the message. It is zero unless the message comes from this inbox or queue.
	Lineage Lineage
	// MayRepeat is set if a restore may have undone an earlier attempt.
	MayRepeat bool
	// IsFirstRecord is set for the first UnwatchedWork of a delivery.
	IsFirstRecord bool

	id, inbox, queue string
	unwatched        bool

	mu    sync.Mutex
	steps []string
}

// NewWork returns the work of an inbox for the delivery, which has that ID. call is from CountInboxCall.
func (u *Uses) NewWork(inbox, id string, call int) *Work {
	p := u.place
	if p.Expired { // a retry queue does not count
		p.Address, p.First = p.Here, p.Here
	}
	mark := newWorkMark.FindString(id)
	name := fmt.Sprintf("%s %s %s %d", newWorkMark.ReplaceAllString(id, ""), p.Address, p.First, call)
	w := &Work{Name: Hash(name, nameDigits) + mark, id: id, inbox: HashName(inbox), queue: HashName(p.Here)}
	w.Cause = Cause(id, p.Here)
	w.Lineage = w.readLineage(p.Notes)
	w.MayRepeat = p.Replay != "" || p.Redelivered || p.Expired || len(w.Lineage.Steps) > 0
	return w
}

var lineageForm = regexp.MustCompile(`^(\w*):(\w+):(own|new):(\d{1,18}):((?:\w{16}[#\w-]{0,20}\.\w{16},){1,32})$`)

func (w *Work) readLineage(notes Notes) (l Lineage) {
	note, _ := notes.cut(lineageStart(w.id))
	f := lineageForm.FindStringSubmatch(note + ",")
	if f == nil || (f[1] != w.inbox && f[2] != w.queue) {
		return l
	}
	l.Steps = shiftMarks(strings.Split(strings.TrimSuffix(f[5], ","), ","), markOf(w.id))
	l.Time, _ = strconv.ParseInt(f[4], 10, 64) // its form is checked
	l.OwnID = f[3] == "own"
	l.IsCut = len(l.Steps) >= maxSteps
	return l
}

// markOf returns the sum of what replays as new work have added to an ID or a step.
func markOf(text string) uint64 {
	mark, _ := strconv.ParseUint(strings.TrimPrefix(newWorkMark.FindString(text), "#replay-"), 16, 64) // 0 if absent
	return mark
}

// shiftMarks adds to the mark of each step. A note has them relative to that of its message, because the replays that
// make new work of the message do the same to the earlier ones.
func shiftMarks(steps []string, by uint64) (shifted []string) {
	for _, step := range steps {
		name := step[:nameDigits]
		if mark := (markOf(step) + by) % (1 << 48); mark != 0 {
			name += fmt.Sprintf("#replay-%012x", mark)
		}
		_, key, _ := strings.Cut(step, ".")
		shifted = append(shifted, name+"."+key)
	}
	return shifted
}

// lineageStart ties a note to an ID, so that a copy with a new ID is free of it.
func lineageStart(id string) string {
	return lineagePrefix + HashName(newWorkMark.ReplaceAllString(WithoutSuffixes(id), "")) + ":"
}

// UnwatchedWork is NewWork for a transaction whose end the inbox does not see. All such messages of the delivery share
// a random key.
func (u *Uses) UnwatchedWork(inbox, id string, call int) *Work {
	u.mu.Lock()
	defer u.mu.Unlock()
	w := u.NewWork(inbox, id, call)
	if u.key == "" {
		u.key = Hash(rand.Text(), nameDigits)
		w.IsFirstRecord = true
	}
	w.unwatched = true
	w.steps = []string{w.Name + "." + u.key}
	return w
}

// KeyedBy returns a copy of unwatched work for one message, whose ID is equal in all attempts. Its only step has the
// key of that ID in place of the random one.
func (w *Work) KeyedBy(id string) *Work {
	return &Work{
		Name: w.Name, Lineage: w.Lineage, MayRepeat: w.MayRepeat, id: w.id, inbox: w.inbox, queue: w.queue,
		unwatched: true, steps: []string{w.Name + "." + Hash(id, nameDigits)},
	}
}

// Root returns the name of the first work in the lineage, or else that of w.
func (w *Work) Root() string {
	if len(w.Lineage.Steps) == 0 {
		return w.Name
	}
	name, _, _ := strings.Cut(w.Lineage.Steps[0], ".")
	return name
}

// Steps returns a step for each message that the work has sent.
func (w *Work) Steps() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.steps)
}

// Sends notes that the work sends a message with that ID, and returns the message's new notes. w may be nil.
func (w *Work) Sends(id string, ownID bool, notes Notes) Notes {
	if w == nil {
		return notes
	}
	return w.sendsAs(w.inbox, id, ownID, notes)
}

func (w *Work) sendsAs(inbox, id string, ownID bool, notes Notes) Notes {
	if id == "" || id == w.id {
		return notes
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unwatched {
		w.steps = append(w.steps, w.Name+"."+Hash(id, nameDigits))
	}
	steps := append(slices.Clone(w.Lineage.Steps), w.steps[len(w.steps)-1])
	steps = slices.Delete(steps, 1, 1+max(0, len(steps)-maxSteps))
	steps = shiftMarks(steps, -markOf(id))
	kind := "new"
	if ownID || w.Lineage.OwnID {
		kind = "own"
	}
	note := fmt.Sprintf("%s%s:%s:%s:%d:%s",
		lineageStart(id), inbox, w.queue, kind, time.Now().UnixMilli(), strings.Join(steps, ","))
	isOld := func(note string) bool { return strings.HasPrefix(note, lineagePrefix) }
	return Notes("").with(append(slices.DeleteFunc(strings.Fields(string(notes)), isOld), note))
}
