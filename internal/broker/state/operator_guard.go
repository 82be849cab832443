package state

import "github.com/oncemq/oncemq/internal/broker/command"

// This file refuses an operator's command if the state is no longer what the operator has read.

func checkAllowance(allowed command.Allowance, messages uint64) *command.Refusal {
	if allowed.Covers(messages) {
		return nil
	}
	return refusal(command.CondChanged, "nothing was deleted, because the number of messages has risen to %d", messages)
}

func checkFingerprint(expected, stored command.Fingerprint) *command.Refusal {
	if expected == 0 || expected == stored {
		return nil
	}
	return refusal(command.CondChanged, "it has changed since you read it, and nothing was done: read it again")
}
