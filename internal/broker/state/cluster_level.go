package state

import (
	"fmt"

	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/broker/state/keys"
	"github.com/oncemq/oncemq/internal/varint"
)

// level is the cluster's feature level. Every change in what an entry does is tied to a level, so that nodes
// with different binaries compute the same state. Before ClusterInit it is the binary's own level, and has no
// effect.
type level struct {
	number  uint32
	version string // version of the binary that raised it, for display
	dirty   bool
}

// Level returns the feature level, and the version of the binary that raised it.
func (m *Machine) Level() (level uint32, version string) {
	return m.cluster.level.number, m.cluster.level.version
}

// since reports whether the cluster has reached a feature level. Code that changes what an entry does must
// check it, and keep the old behaviour for lower levels.
func (cl *clusterState) since(level uint32) bool { return cl.level.number >= level }

// checkLevel returns a fatal error for a command from a higher feature level than the cluster's. An older
// binary would stop at the unknown command, so this one must stop too, or the replicas would diverge.
func (cl *clusterState) checkLevel(c command.Command) error {
	if of := command.LevelOf(c); of > cl.level.number {
		return fmt.Errorf(
			"%w: a command of kind %d needs feature level %d, but the cluster is at %d; please report this as a bug",
			ErrState, c.Kind(), of, cl.level.number)
	}
	return nil
}

// bootstrap sets the feature level of a new cluster.
func (cl *clusterState) bootstrap(c *command.ClusterInit) error {
	if err := command.CheckLevel(c.Level, c.Version); err != nil {
		return stateError(err)
	}
	cl.setLevel(c.Level, c.Version)
	return nil
}

func (cl *clusterState) setLevel(number uint32, version string) {
	cl.level = level{number: number, version: version, dirty: true}
}

// flushLevel writes the level record. Its key sorts first and its encoding never changes, so an older binary
// reads it before any record that it would not understand.
func (cl *clusterState) flushLevel() {
	if !cl.level.dirty {
		return
	}
	cl.level.dirty = false
	cl.writer.valueBuf = putString(putUint(cl.writer.valueBuf[:0], uint64(cl.level.number)), cl.level.version)
	cl.writer.put(cl.writer.key(keys.Level), cl.writer.valueBuf)
}

func (m *loader) loadLevel(v *varint.Reader) error {
	m.cluster.level = level{number: uint32(v.Uint()), version: v.Text()}
	if v.Err() != nil {
		return nil // the caller reports it
	}
	if err := command.CheckLevel(m.cluster.level.number, m.cluster.level.version); err != nil {
		return stateError(err)
	}
	return nil
}
