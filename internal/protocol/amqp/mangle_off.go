//go:build !mangle

package amqp

const mangling = false

// Mangle does nothing. With the build tag "mangle", it overwrites b. Call it before reusing a buffer that
// frames were decoded from, to expose slices that still alias it.
func Mangle(_ []byte) {}
