//go:build !nextlevel

package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

// nextState is empty in normal builds. Upgrade tests use the version in next_on.go.
type nextState struct{}

func (m *Machine) appendNext(v []byte) []byte { return v }
func (m *loader) loadNext(*varint.Reader)     {}

func (m *Machine) checkNext(command.Command) checkResult { return ignore }
func (m *Machine) changeNext(command.Command)            {}
