package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// Refusal explains why a request failed. The gateway's refusals and the state's have the same form. A protocol maps the
// condition to its own codes, and shows the description to the user.
type Refusal = command.Refusal

func refuse(condition, description string) *Refusal {
	return &Refusal{Condition: condition, Description: description}
}

// refusalOr returns the effect's refusal, or a new one if it has none.
func refusalOr(e *command.Effect, condition, description string) *Refusal {
	if e.Refusal != nil {
		return e.Refusal
	}
	return refuse(condition, description)
}

func notImplemented(what string) *Refusal {
	return refuse(command.CondNotImplemented, what+" is not supported yet")
}

// UnknownTx is the refusal for a request that names no open transaction.
func UnknownTx() *Refusal {
	return refuse(command.CondUnknownTx, "there is no such transaction: declare one")
}

func clusterFull() *Refusal {
	return refuse(command.CondLimit, "the cluster is out of disk space or memory: nothing is stored until some is "+
		"freed or added; oncemq status says what uses it")
}
