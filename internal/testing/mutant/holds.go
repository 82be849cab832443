package mutant

// These bugs break the limit on deliveries in flight, or the place of a message on hold.
var (
	// InFlightUnlimited ignores max-in-flight.
	InFlightUnlimited = define("in-flight-unlimited", "C34", bySim,
		in("broker/state policyTable.atInFlightLimit").never(`s.inFlight >= uint64(limit)`))
	// HeldIsOvertaken lets a group go on while one of its messages is on hold.
	HeldIsOvertaken = define("held-is-overtaken", "C34", bySim,
		in("broker/state backlog.hold").skip(`bl.lockGroup(s, di)`))
	// ReleasedLosesItsPlace unlocks a group when an operator retries its message, so that a corrected one comes last.
	ReleasedLosesItsPlace = define("released-loses-its-place", "C34", bySim,
		in("broker/state backlog.release").before(`bl.noteHoldUp(s, d, 0)`,
			`bl.endHold(s, di)`,
			`bl.leaveGroup(s, di)`))
)
