//go:build !linux

package node

// machineMemory returns 0, because the memory size is unknown on this platform.
func machineMemory() int64 { return 0 }
