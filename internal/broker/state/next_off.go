//go:build !nextlevel

package state

import "github.com/oncemq/oncemq/internal/varint"

// nextState is the state of an artificial next feature level. It is empty in normal builds, and the methods
// below do nothing. Upgrade tests build with the tag nextlevel, which selects next_on.go instead.
type nextState struct{}

func (m *Machine) appendNext(v []byte) []byte { return v }
func (m *loader) loadNext(*varint.Reader)     {}

func (m *Machine) nextHandlers() []handler { return nil }
