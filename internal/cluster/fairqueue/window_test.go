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
			sending = time.Duration(w.Size()) * perByte
			w.Observe(max(latency, sending), Load{Records: w.Size() / MinWindow, Bytes: w.Size(), Waiting: true})
		}
		if sending < latency || sending > 3*delayFactor*latency/2 {
			t.Errorf("with a latency of %v, the window holds the work of %v", latency, sending)
		}
	}
}
