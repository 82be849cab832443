//go:build !unix

package node

// descriptors returns a large number, because this platform reports no limit on open files.
func descriptors() int { return 1 << 20 }
