package command

import (
	"errors"
	"fmt"
)

// Feature levels. What an entry does to the state depends on the level that the state is at, never on the binary
// that applies it. A binary keeps the behaviour of every level from the first on, so it opens the data of every
// release, and different versions can share a cluster until Finalize raises the level.
const (
	Level1 = 1 // v0.1.0
	Level2 = 2 // v0.2.0: grants, limits, tokens, events, pause, and an operator's sends, moves and closes
	Level3 = 3 // v0.3.0: other protocols, XA, quotas, five voters, and bodies that stay in the log
	Level4 = 4 // not released yet: every change of what an entry does belongs here

	// ReleasedLevel is the highest level that is frozen: its behaviour and its stored bytes never change again.
	ReleasedLevel = Level3
	// Level is the highest level that this binary knows. New clusters begin at it.
	Level = newestLevel + nextLevels

	newestLevel = Level4
)

// LastKind is the highest kind of command, leaving out that of the nextlevel build tag.
const LastKind = kindEnd - 1

// MaxVersion is the most bytes of a version's name in a command.
const MaxVersion = 64

// ErrNewer is wrapped by errors about what only a newer version knows: the node must
// stop, and run that version.
var ErrNewer = errors.New("oncemq: written by a newer version")

// leveled is a command that has gained a field or a value since its kind was introduced.
type leveled interface {
	// level is the lowest feature level that knows everything this value uses.
	level() uint32
}

// LevelOf is the lowest feature level at which c may be proposed: that of its kind, or of the newest field or value
// that it uses. An older binary can't decode such a command, so in a state below that level it stops every node.
func LevelOf(c Command) uint32 {
	level := c.Kind().level()
	if l, ok := c.(leveled); ok {
		return max(level, l.level())
	}
	return level
}

// level is the feature level that introduced the kind.
func (k Kind) level() uint32 {
	switch {
	case k <= KindBranch:
		return Level1
	case k <= KindMove:
		return Level2
	case k <= KindSubscriptionQuery:
		return Level3
	case k < kindEnd:
		return Level4
	}
	return newestLevel + 1 // the nextlevel build tag's
}

// level is the feature level that introduced the setting.
func (s Setting) level() uint32 {
	if s <= SettleTimeout {
		return Level1
	}
	return Level4
}

func (c *PolicyPut) level() uint32 {
	level := uint32(Level1)
	for _, v := range c.Values {
		level = max(level, v.Setting.level())
	}
	return level
}

func (c *ConnOpen) level() uint32    { return level3If(c.extended()) }
func (c *LinkOpen) level() uint32    { return level3If(c.extended()) }
func (c *Outcome) level() uint32     { return level3If(c.ByNonce) }
func (c *AccessPut) level() uint32   { return level3If(c.Access.Limits.Quotas != Quotas{}) }
func (c *QueueCreate) level() uint32 { return level3If(c.User != "") }
func (c *Publish) level() uint32     { return level3If(c.User != "") }
func (c *Move) level() uint32        { return level3If(c.User != "" || c.Subscription != 0) }

func level3If(usesNewField bool) uint32 {
	if usesNewField {
		return Level3
	}
	return Level1
}

// Finalize raises the cluster's feature level to Level, its present one + 1, once every
// node has said by its NodeUp that it knows that level; repeats change nothing. From then
// on binaries that don't know it can't be run any more. Answer: EffectCluster.
type Finalize struct {
	Request uint64
	Level   uint32
	Version string // of the binary that raises it, for people: at most MaxVersion bytes
}

// Kind implements Command.
func (*Finalize) Kind() Kind { return KindFinalize }

func (c *Finalize) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = appendUint(dst, uint64(c.Level))
	return appendString(dst, c.Version)
}

func (c *Finalize) decode(r *reader) {
	c.Request, c.Level, c.Version = r.Uint(), r.uint32(), r.Text()
}

// CheckLevel says whether this binary can go on with a state at that level, to which the
// named version raised it. Errors wrap ErrNewer where the level is too high for it.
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
