//go:build !nextlevel

package replica

// nextLevelTimer does nothing in a real binary. See next_on.go for the build that upgrade tests use.
func (l *leader) nextLevelTimer() {}
