//go:build mangle

package amqp

const mangling = true

// Mangle overwrites b. Call it before reusing a buffer that frames were decoded from, to expose slices that
// still alias it. Without the build tag "mangle", it does nothing.
func Mangle(b []byte) {
	for i := range b {
		b[i] = 0xdb
	}
}
