package command

import (
	"errors"
	"fmt"
)

// Feature levels. What an entry does depends on the state's level, never on the binary that applies it. A
// binary keeps the behaviour of every level, so it can open the data of every release, and different versions
// can share a cluster until Finalize raises the level.
const (
	Level1 = 1 // v0.1.0
	Level2 = 2 // v0.2.0: grants, limits, tokens, events, pause, and an operator's sends, moves and closes
	Level3 = 3 // v0.3.0: other protocols, XA, quotas, five voters, and bodies that stay in the log
	Level4 = 4 // v0.4.0: STOMP, bridges, standby sites, external users, and commits in one round trip
	Level5 = 5 // v0.5.0: OpenWire, routes, indexed selectors, large transactions, and workers in a full cluster
	Level6 = 6 // v0.6.0: history and replay, queues of an address, topic schedules, and limits on leftovers
	Level7 = 7 // v0.7.0: copies that fit memory and disks, timed digests, and bridges that await their target
	Level8 = 8 // v0.8.0: subscriptions that expire, retained passwords, and the names of programs
	Level9 = 9 // v0.9.0: serial groups, retry-for, retries at a named time, and stall-time

	Level10 = 10 // v0.10.0: serial groups that follow the load, and a share of time for retries
	Level11 = 11 // v0.11.0: safe defaults, schedules, max-in-flight, and messages on hold
	Level12 = 12 // not released yet: every change of what an entry does belongs here

	// ReleasedLevel is the highest level that is frozen: its behaviour and its stored bytes never change again.
	ReleasedLevel = Level11
	// Level is the highest level that this binary knows. New clusters start at it.
	Level = newestLevel + nextLevels

	newestLevel = Level12
)

// MaxVersion is the longest version string in a command, in bytes.
const MaxVersion = 64

// ErrNewer is wrapped by errors about data that only a newer version can read. The node must stop and be
// upgraded.
var ErrNewer = errors.New("oncemq: written by a newer version")

// leveled is a command that has gained a field or a value since its kind was introduced.
type leveled interface {
	// level returns the lowest feature level that knows everything this value uses.
	level() uint32
}

// LevelOf returns the lowest feature level at which c may be proposed: that of its kind, or of the newest field
// or value that it uses. Older binaries cannot decode such a command, so in a state below that level it stops
// every node.
func LevelOf(c Command) uint32 {
	level := c.Header().Level
	if l, ok := c.(leveled); ok {
		return max(level, l.level())
	}
	return level
}

func level3If(usesNewField bool) uint32 {
	if usesNewField {
		return Level3
	}
	return Level1
}

// Finalize raises the cluster's feature level to Level, which must be the current level plus one. Every node
// must have announced in its NodeUp that it knows that level. Afterwards, binaries that do not know it can no
// longer run. Repeating the command changes nothing. EffectCluster answers it.
type Finalize struct {
	Request uint64
	Level   uint32
	Version string // version of the proposing binary, for display; at most MaxVersion bytes
}

// KindFinalize is the kind of Finalize.
const KindFinalize Kind = 34

func init() { register[Finalize]() }

// Header implements Command.
func (c *Finalize) Header() Header {
	return Header{Kind: KindFinalize, Level: Level1, From: FromNode, Request: &c.Request, Answer: EffectCluster}
}

func (c *Finalize) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, uint64(c.Level))
	return appendString(dst, c.Version)
}

func (c *Finalize) decode(r *reader) {
	c.Request = r.Uint()
	c.Level = r.uint32()
	c.Version = r.Text()
}

// CheckLevel returns an error unless this binary can run a state at the given level. version names the binary
// that raised the level. The error wraps ErrNewer if the level is too high.
func CheckLevel(level uint32, version string) error {
	switch {
	case level > Level:
		return fmt.Errorf("%w: the cluster is at feature level %d%s, this binary knows levels %d to %d: run %s",
			ErrNewer, level, raisedBy(version), Level1, Level, orNewer(version, level))
	case level < Level1:
		return fmt.Errorf("oncemq: the stored feature level is %d, which no version writes: the data is damaged", level)
	}
	return nil
}

func raisedBy(version string) string {
	if version == "" {
		return ""
	}
	return " (by oncemq " + version + ")"
}

func orNewer(version string, level uint32) string {
	if version == "" {
		return fmt.Sprintf("a version that knows level %d", level)
	}
	return "oncemq " + version + " or newer"
}
