// Package compat reads $ONCEMQ_COMPAT, which gives an unchanged program the behaviour of v0.5.0 where v0.6.0
// contradicts it. docs/reference/versions.md lists the differences.
//
// Only the client and the commands ask it. A node must not, because replicas must behave alike. It repairs past
// breaks, and is no way to allow a new one.
package compat

import (
	"log/slog"
	"os"
	"sync"
)

// Variable is the name of the environment variable.
const Variable = "ONCEMQ_COMPAT"

var warning sync.Once

// V05 reports whether the variable asks for v0.5.0 at this moment. An unknown value does not, and gets one warning for
// each process. It is safe for concurrent use.
func V05() bool {
	value := os.Getenv(Variable)
	if value != "" && value != "0.5" && value != "0.6" {
		warning.Do(func() {
			slog.Warn("a setting has no effect", "event", "config.ignored", "detail", Variable+" must be 0.5 or 0.6")
		})
	}
	return value == "0.5"
}
