package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// level is the feature level at which the state is [7.1]: all behaviour that has ever
// changed hangs on it. Before ClusterInit it is the binary's, and nothing hangs on it.
type level struct {
	number  uint32
	version string // of the binary that raised it, for people
	dirty   bool
}

// Level is the state's feature level, and the version of the binary that raised it.
func (m *Machine) Level() (level uint32, version string) {
	return m.cluster.level.number, m.cluster.level.version
}

// since reports whether the state has reached a feature level. Every change of what an entry does asks it, and keeps
// the former behaviour for the levels below.
func (cl *clusterState) since(level uint32) bool { return cl.level.number >= level }

// checkLevel refuses to go on with a command that came with a later level than the
// state's. An older binary doesn't know the command and stops: so must this one.
func (cl *clusterState) checkLevel(c command.Command) error {
	if of := command.LevelOf(c); of > cl.level.number {
		return fmt.Errorf(
			"%w: a command of kind %d needs feature level %d, but the cluster is at %d; please report this as a bug",
			ErrState, c.Kind(), of, cl.level.number)
	}
	return nil
}

// found takes the level at which a cluster begins.
func (cl *clusterState) found(c *command.ClusterInit) error {
	if err := command.CheckLevel(c.Level, c.Version); err != nil {
		return stored(err)
	}
	cl.setLevel(c.Level, c.Version)
	return nil
}

func (cl *clusterState) setLevel(number uint32, version string) {
	cl.level = level{number: number, version: version, dirty: true}
}

// flushLevel writes the level's key, which comes before all others, so that a start
// meets it before anything that it couldn't read. Its encoding never changes.
func (cl *clusterState) flushLevel() {
	if !cl.level.dirty {
		return
	}
	cl.level.dirty = false
	cl.writer.keyBuf = appendKey(cl.writer.keyBuf[:0], cl.writer.group, keyLevel)
	cl.writer.valueBuf = putString(putUint(cl.writer.valueBuf[:0], uint64(cl.level.number)), cl.level.version)
	cl.writer.put(cl.writer.keyBuf, cl.writer.valueBuf)
}

func (m *loader) loadLevel(v *fields) error {
	m.cluster.level = level{number: uint32(v.uint()), version: v.string()}
	if v.err != nil {
		return nil // the caller says so
	}
	if err := command.CheckLevel(m.cluster.level.number, m.cluster.level.version); err != nil {
		return stored(err)
	}
	return nil
}
