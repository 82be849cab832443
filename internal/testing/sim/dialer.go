package sim

import "time"

// dialer chooses the node for a client that is not the Go client. Each new connection goes to the next node.
type dialer struct {
	a      *agent
	w      *workload
	serial uint32 // the number of the current connection
	at     int    // the index of the node to dial
	retry  time.Time

	pace  time.Duration // the longest pause between two operations
	ended func() bool   // reports that the client needs no further connection
}

// newDialer adds a client process to the simulation. The caller must set the agent's machine, and ended.
func (w *workload) newDialer(name string) dialer {
	d := dialer{a: &agent{w: w, name: name}, w: w, at: w.rng.IntN(w.cluster.knownNodes()), serial: 1, pace: w.pace()}
	if w.firstNode > 0 {
		d.at = w.firstNode - 1
	}
	d.retry = d.a.clock()
	w.agents = append(w.agents, d.a)
	w.after(0, d.a.pump)
	return d
}

func (d *dialer) now() time.Time { return d.a.clock() }

// redial gives up the connection, and dials the next node after a pause.
func (d *dialer) redial(pause time.Duration) {
	d.at = (d.at + 1) % d.w.cluster.knownNodes()
	d.retry = d.now().Add(pause)
	d.serial++
}

func (d *dialer) socket() (uint32, string) {
	if d.ended() || d.now().Before(d.retry) {
		return 0, ""
	}
	return d.serial, address(d.at + 1)
}

func (d *dialer) events() bool { return false }

// deadline is the end of the pause before the next dial, or zero if there is none.
func (d *dialer) deadline() time.Time {
	if d.now().Before(d.retry) {
		return d.retry
	}
	return time.Time{}
}
