// Package commands checks that the commands of "oncemq bench" run and report their results. It does not check speed.
package commands
