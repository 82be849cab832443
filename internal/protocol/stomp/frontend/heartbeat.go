package frontend

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
	"github.com/oncemq/oncemq/internal/protocol/stomp"
)

const (
	// minBeat is the shortest interval of heart-beats, in either direction.
	minBeat = 500 * time.Millisecond
	// probeInterval is that of the heart-beats to a client that has asked for none, while its SEND waits for credit.
	probeInterval = 5 * time.Second
)

// heartbeats holds the agreed intervals, in which zero means none, and the time of the latest output.
type heartbeats struct {
	in, out time.Duration
	wrote   time.Time
}

// negotiate agrees to the intervals of a CONNECT frame, or to longer ones.
func (h *heartbeats) negotiate(f *stomp.Frame, v stomp.Version) *gateway.Refusal {
	text := f.Get("heart-beat")
	if text == "" || v == stomp.V10 {
		return nil
	}
	sends, wants, _ := strings.Cut(text, ",")
	for i, interval := range [...]*time.Duration{&h.in, &h.out} {
		ms, err := strconv.ParseUint(strings.TrimSpace([...]string{sends, wants}[i]), 10, 32)
		if err != nil {
			return refusal(command.CondInvalid, "heart-beat is %.40q, not two numbers of milliseconds with a comma", text)
		} else if ms > 0 {
			*interval = max(time.Duration(ms)*time.Millisecond, minBeat)
		}
	}
	return nil
}

// header returns the value for CONNECTED.
func (h *heartbeats) header() string {
	return fmt.Sprintf("%d,%d", h.out.Milliseconds(), h.in.Milliseconds())
}

// deadline returns when a client that is silent since that time has missed two heart-beats, or the zero time if it
// sends none.
func (h *heartbeats) deadline(since time.Time) time.Time {
	if h.in == 0 {
		return time.Time{}
	}
	return since.Add(2*h.in + minBeat)
}

// due reports whether to send a heart-beat. It is early, because some clients allow little delay.
func (h *heartbeats) due(now time.Time) bool { return h.out > 0 && now.Sub(h.wrote) >= h.out/2 }

// next returns the earlier of the deadline and the time at which due becomes true, or the zero time without either.
func (h *heartbeats) next(deadline time.Time) (at time.Time) {
	if h.out > 0 {
		at = h.wrote.Add(h.out / 2)
	}
	if h.in > 0 && (at.IsZero() || deadline.Before(at)) {
		at = deadline
	}
	return at
}
