// Package migrate compares the output of "oncemq migrate" for generated configurations with the answers of the old
// brokers' own code. OncemQ's side comes from its state machine, to which the definitions are applied.
//
//	go test ./operations/migrate -configurations 2000 -seed 1
package migrate
