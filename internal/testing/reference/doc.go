// Package reference contains only tests: a small model of queue semantics, and a driver that compares the state
// machine with it under random policies, messages and commands.
//
// The model is written from the manual, above all docs/reference/message-states.md, and uses none of the
// broker's code. If the two differ, either the code or the manual is wrong. Change the model only to follow the
// manual.
//
// The manual leaves some things open, such as which consumer gets a message and the order of simultaneous
// events. The model lists all steps that are allowed next, and the broker passes if some order of them leads to
// the state that it shows.
//
// A history is a random sequence of operations. A failure prints its seed and a shortened history. For a long
// run:
//
//	go test ./internal/testing/reference -model.seed=0 -model.seeds=20000
package reference
