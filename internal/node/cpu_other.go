//go:build !unix

package node

import "time"

// cpuTime returns 0, because the process's CPU time is not measured on this platform.
func cpuTime() time.Duration { return 0 }
