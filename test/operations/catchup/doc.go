// Package catchup tests that a real node which has fallen behind catches up, from the log or from a checkpoint.
// A benchmark measures how fast it does:
//
//	go test ./operations/catchup -run '^$' -bench CatchUp -benchtime 1x
package catchup
