// Package catchup tests that a real node which has fallen behind catches up, from the log or from a checkpoint.
package catchup
