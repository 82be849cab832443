package mutant

// These bugs break the limit on deliveries in flight, or the place of a message on hold.
var (
	// InFlightUnlimited ignores max-in-flight.
	InFlightUnlimited = define("in-flight-unlimited", "C34", bySim)
	// HeldIsOvertaken lets a group go on while one of its messages is on hold.
	HeldIsOvertaken = define("held-is-overtaken", "C34", bySim)
	// ReleasedLosesItsPlace unlocks a group when an operator retries its message, so that a corrected one comes last.
	ReleasedLosesItsPlace = define("released-loses-its-place", "C34", bySim)
)
