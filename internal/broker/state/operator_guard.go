package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file refuses an operator's command if the state is no longer what the operator has read.

// mark changes whenever a message is stored in a. An address that is created again has another one.
func (a *address) mark() command.Fingerprint {
	counters := append(append(make([]uint64, 0, 8), uint64(a.inc)), a.nextSeq...)
	if a.schedule != nil {
		counters = append(counters, uint64(a.schedule.mark()))
	}
	return command.MarkOf(counters...)
}

// checkAllowance checks the removal of that many messages from a, or from one of its subscriptions.
func (a *address) checkAllowance(allowed command.Allowance, messages uint64) *command.Refusal {
	switch {
	case allowed.Below == 0 || messages == 0:
		return nil
	case messages >= allowed.Below:
		return refusal(command.CondChanged, "nothing was deleted, because the number of messages has risen to %d", messages)
	case allowed.Mark != 0 && allowed.Mark != a.mark():
		return refusal(command.CondChanged, "nothing was deleted, because new messages have arrived in %+.300q", a.name)
	}
	return nil
}

func checkFingerprint(expected, stored command.Fingerprint) *command.Refusal {
	if expected == 0 || expected == stored {
		return nil
	}
	return refusal(command.CondChanged, "it has changed since you read it, and nothing was done: read it again")
}
