package statetest

import "github.com/oncemq/oncemq/internal/broker/state"

// Heads returns a new reader of the stored messages' heads.
func (n *Node) Heads() *state.HeadReader { return &state.HeadReader{Get: n.keys.Get} }
