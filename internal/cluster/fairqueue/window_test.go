package fairqueue

import (
	"testing"
	"time"
)

// The log has a fixed latency, and passes 50 bytes per microsecond.
func TestWindowKeepsTheLogBusyAndItsDelayShort(t *testing.T) {
	const perByte = 20 * time.Nanosecond
	var w Window
	w.Observe(time.Millisecond, Load{})
	for _, latency := range []time.Duration{time.Millisecond, 10 * time.Millisecond, time.Millisecond} {
		var sending time.Duration
		for range 5000 {
			w.Share(0)
			sending = time.Duration(w.Size()) * perByte
			w.Observe(max(latency, sending), Load{Bytes: w.Size(), Waiting: true})
		}
		if sending < latency || sending > 3*delayFactor*latency/2 {
			t.Errorf("with a latency of %v, the window holds the work of %v", latency, sending)
		}
	}
}

func TestManyQuietFlowsDoNotPassForAnUnloadedLog(t *testing.T) {
	var w Window
	w.Observe(time.Millisecond, Load{Alone: true})
	for range 100 {
		w.Observe(8*time.Millisecond, Load{})
	}
	w.Share(0)
	w.Observe(25*time.Millisecond, Load{Bytes: MaxWindow, Waiting: true})
	if w.Size() == MaxWindow {
		t.Error("the window stays wide open at 25 times the unloaded delay")
	}
}

func TestWindowOpensOnceAFloodIsAlone(t *testing.T) {
	var w Window
	w.Observe(time.Millisecond, Load{Alone: true})
	w.Share(0)
	for range shareFor {
		w.Observe(time.Millisecond+time.Duration(w.Size())*20, Load{Bytes: w.Size(), Waiting: true})
	}
	if w.Size() != MaxWindow {
		t.Errorf("the window has %d bytes", w.Size())
	}
}
