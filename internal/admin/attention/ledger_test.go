package attention

import (
	"fmt"
	"slices"
	"time"
)

// This file is the judge of TestListAgreesWithTheClientsLedger. It sees what clients have sent, got and finished, and
// what the operator has declared. It never asks the broker. Times are in ms.

const (
	second = int64(time.Second / time.Millisecond)
	minute = 60 * second
)

// declared is what an operator has said about a queue or topic.
type declared struct {
	name             string
	topic, temporary bool
	// stallTime is negative if no policy sets it.
	stallTime int64
	// maxMessages is 0 without a limit. A ring makes room at the limit. Other addresses hold or refuse their senders.
	maxMessages      int
	ring             bool
	lastValue        bool
	takesDeadLetters bool
	serial, retryFor bool
	// expiresIntoWork is true if the expiry-address is a queue that has consumers.
	expiresIntoWork bool
	paused          bool
}

// entry is one message, as one queue or subscription has it.
type entry struct {
	group        string
	due, expires int64 // expires is 0 without a TTL
	isRequest    bool
	failed       bool
	// inPause and inOwnPause are true if it was sent during the present pause of its address, or of its subscription.
	inPause, inOwnPause bool
	holder              *worker
}

// ledger is the clients' record of one queue or subscription.
type ledger struct {
	*declared
	subscription string
	selectsEU    bool
	ownPause     bool
	workers      int
	open         []*entry
	byPosition   map[uint64]*entry
	// These have the times at which messages have left. A request that is finished too late is in finished and lost.
	finished, inTime, lost []int64
	// unsure is true once a ring may have evicted messages, since clients cannot tell which.
	unsure bool
}

// symptom is a way in which work goes wrong.
type symptom string

const (
	oldWork       symptom = "old work"
	lostWork      symptom = "lost work"
	stoppedWork   symptom = "stopped work"
	longPause     symptom = "a long pause"
	blockedSender symptom = "blocked senders"
	blockedRows   symptom = "blocked rows"
)

var (
	stalls      = []symptom{oldWork, lostWork, stoppedWork, longPause}
	allSymptoms = append([]symptom{blockedSender, blockedRows}, stalls...)
)

// exemptions is the table of docs/operations/monitoring.md. It says which symptoms each declaration excuses.
var exemptions = []struct {
	name    string
	applies func(*ledger) bool
	excuses []symptom
}{
	{"a pause", func(l *ledger) bool { return l.paused || l.ownPause }, []symptom{oldWork, stoppedWork}},
	{"a queue named DLQ.…", func(l *ledger) bool { return l.name == "DLQ.work" }, allSymptoms},
	{"stall-time=0", func(l *ledger) bool { return l.stallTime == 0 }, stalls},
	{"a temporary queue", func(l *ledger) bool { return l.temporary }, stalls},
	{"a dead-letter-address", func(l *ledger) bool { return l.takesDeadLetters && !l.topic }, stalls},
	{"a ring that is 80% full", (*ledger).isFullRing, []symptom{oldWork, stoppedWork}},
	{"a ring", func(l *ledger) bool { return l.ring }, []symptom{lostWork}},
	{"a last-value queue", func(l *ledger) bool { return l.lastValue && !l.topic }, []symptom{lostWork}},
}

func (l *ledger) isFullRing() bool { return l.ring && 5*len(l.open) >= 4*l.maxMessages }

// verdict says whether the list must show a symptom, or must not. With neither, it is left open.
type verdict struct{ demands, forbids bool }

// excuse applies the exemptions to a verdict.
func (l *ledger) excuse(s symptom, v verdict) verdict {
	for _, x := range exemptions {
		if !x.applies(l) || !slices.Contains(x.excuses, s) {
			continue
		}
		// A consumer that hangs is reported even where messages may wait.
		mayHang := s == oldWork && slices.ContainsFunc(l.open, func(e *entry) bool { return e.holder != nil || e.failed })
		return verdict{forbids: v.forbids || (!l.unsure && !mayHang)}
	}
	if l.unsure {
		return verdict{}
	}
	return v
}

// moment is the present, and the last restart, before which a node remembers only the messages that it still has.
type moment struct{ now, restarted int64 }

func (l *ledger) judge(s symptom, at moment) verdict {
	judge := map[symptom]func(moment) verdict{
		oldWork: l.judgeAge, lostWork: l.judgeLoss, stoppedWork: l.judgeStop, longPause: l.judgePause,
	}[s]
	return l.excuse(s, judge(at))
}

func (l *ledger) patience() int64 {
	if l.stallTime > 0 {
		return l.stallTime
	}
	return stallTime.Milliseconds()
}

func (l *ledger) isOverdue(e *entry, at moment) bool { return at.now-e.due >= l.patience() }

func (l *ledger) judgeAge(at moment) verdict {
	isOld := slices.ContainsFunc(l.open, func(e *entry) bool { return l.isOverdue(e, at) })
	return verdict{demands: isOld, forbids: !isOld}
}

func (l *ledger) judgePause(at moment) verdict {
	waits := slices.ContainsFunc(l.open, func(e *entry) bool { return (e.inPause || e.inOwnPause) && l.isOverdue(e, at) })
	return verdict{demands: waits, forbids: !waits}
}

// judgeLoss leaves open what depends on the exact window, which is 10 to 15 minutes, or on a share near a quarter.
func (l *ledger) judgeLoss(at moment) verdict {
	since := func(times []int64, start int64) int {
		i, _ := slices.BinarySearch(times, start)
		return len(times) - i
	}
	surely, maybe := max(at.now-10*minute, at.restarted+1), at.now-15*minute
	lost := since(l.lost, surely)
	isMuch := lost >= 10 && 2*lost >= since(l.inTime, maybe)
	isSteady := false // a quiet queue has lost its last ten messages
	if n := len(l.lost); lost > 0 && n >= 10 {
		first := l.lost[n-10]
		isSteady = first > max(at.now-60*minute, at.restarted) && since(l.inTime, min(first, maybe)) == 0
	}
	isLittle := since(l.lost, maybe) == 0 || 3*since(l.lost, maybe) < since(l.inTime, surely) || len(l.lost) < 10
	return verdict{demands: isMuch || isSteady, forbids: isLittle}
}

func (l *ledger) judgeStop(at moment) verdict {
	if n := len(l.finished); n > 0 && at.now-l.finished[n-1] < l.patience() {
		return verdict{forbids: l.finished[n-1] > at.restarted}
	}
	var v verdict
	failing, busy := map[string]bool{}, map[string]bool{}
	for _, e := range l.open {
		if (l.serial || l.workers > 0) && e.group != "" {
			failing[e.group] = failing[e.group] || e.failed
			busy[e.group] = busy[e.group] || (l.serial && e.holder != nil)
		}
	}
	overdue, overdueFailures := 0, 0
	for _, e := range l.open {
		if l.isOverdue(e, at) {
			overdue++
		}
		if e.failed && l.isOverdue(e, at) {
			overdueFailures++
		}
	}
	// Without a worker, a failure is not why work waits. And the list looks at the groups of only so many messages.
	const examined = 256
	v.forbids = overdue == 0 || (l.workers > 0 && overdue <= examined)
	if overdueFailures > 1 {
		return verdict{demands: at.now-at.restarted >= l.patience()}
	}
	for _, e := range l.open {
		if e.failed || (l.serial && failing[e.group]) || !l.isOverdue(e, at) {
			continue
		}
		v.forbids = false
		isInHand := e.holder != nil && e.holder.inbox[0].entry == e
		isHeldUp := e.holder == nil && (busy[e.group] || failing[e.group])
		v.demands = v.demands || (!isInHand && !isHeldUp && at.now-at.restarted >= l.patience())
	}
	return v
}

// expire enters the messages whose TTL has run out while no consumer had them.
func (l *ledger) expire(now int64) {
	l.open = slices.DeleteFunc(l.open, func(e *entry) bool {
		if e.expires == 0 || now < e.expires || e.holder != nil {
			return false
		}
		if !l.expiresIntoWork {
			l.lose(now)
		}
		return true
	})
}

func (l *ledger) lose(now int64) { l.lost = append(l.lost, now) }

func (l *ledger) finish(e *entry, now int64) {
	l.open = slices.DeleteFunc(l.open, func(other *entry) bool { return other == e })
	l.finished = append(l.finished, now)
	if e.isRequest && e.expires != 0 && now >= e.expires {
		l.lose(now)
	} else {
		l.inTime = append(l.inTime, now)
	}
}

// fault compares a verdict with the list. It returns "" if they agree.
func (v verdict) fault(s symptom, mayShow, mustNotShow bool) string {
	switch {
	case v.demands && !mayShow:
		return fmt.Sprint("silence about ", s)
	case v.forbids && mustNotShow:
		return fmt.Sprint("false alarm about ", s)
	}
	return ""
}
