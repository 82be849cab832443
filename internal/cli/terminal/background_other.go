//go:build !unix

package terminal

// inBackground is false on systems without job control.
func inBackground(int) bool { return false }
