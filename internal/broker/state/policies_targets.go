package state

import "github.com/oncemq/oncemq/internal/broker/command"

// deadLetterTargets caches the names that policies give as dead-letter-address, as of a policyTable.generation.
// Only monitoring reads it.
type deadLetterTargets struct {
	names      map[string]bool
	generation uint64
}

func (pt *policyTable) takesDeadLetters(name string) bool {
	if t := &pt.dlqs; t.names == nil || t.generation != pt.generation {
		*t = deadLetterTargets{map[string]bool{}, pt.generation}
		for _, p := range pt.list {
			for _, value := range p.values {
				if value.Setting == command.DeadLetterAddress {
					t.names[value.Text] = true
				}
			}
		}
	}
	return pt.dlqs.names[name]
}
