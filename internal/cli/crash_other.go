//go:build !unix

package cli

// abortOnCrash does nothing on a system without signals.
func abortOnCrash() {}
