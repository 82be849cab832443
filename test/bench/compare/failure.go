package main

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
)

// check panics if err is not nil. Within attempt, that fails only the task.
func check(err error) {
	if err != nil {
		panic(fmt.Sprintf("%v (data and logs: %s)", err, scratch))
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// task is work that may fail without ending the program. Its ctx ends with its first failure.
type task struct {
	ctx context.Context
	end context.CancelCauseFunc
}

var errDone = errors.New("the task is done")

// attempt runs do, and returns its first panic as an error. It does not wait for do after a failure or after the end
// of bound, because some clients block for ever when their broker is gone.
func attempt(bound context.Context, do func(*task)) error {
	running, end := context.WithCancelCause(bound)
	t := &task{running, end}
	go t.guard(func() {
		do(t)
		end(errDone)
	})()
	<-running.Done()
	if err := context.Cause(running); !errors.Is(err, errDone) {
		return err
	}
	return nil
}

// guard wraps the function of another goroutine, so that its panic fails the task.
func (t *task) guard(do func()) func() {
	return func() {
		defer func() {
			if failure := recover(); failure != nil {
				t.end(fmt.Errorf("%v\n%s", failure, debug.Stack()))
			}
		}()
		do()
	}
}
