package replica

// ProposeThen is like Propose, and lets the simulator time the body. Unless it returns false, it calls done during
// Apply: with nil once the body is applied, or with ErrEpochEnded.
func (s *Stepper) ProposeThen(body []byte, done func(error)) bool { return s.propose(body, done) }

// SetFirstLevel sets the feature level of a cluster that this node creates, as if an earlier release had created it. 0
// means the highest. Call it before the first step.
func (s *Stepper) SetFirstLevel(level uint32) { s.consensus.firstLevel = level }
