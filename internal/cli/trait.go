package cli

import "github.com/spf13/cobra"

// trait is a property that a command declares for itself and its subcommands.
type trait string

const (
	// failsOver lets a command try the other nodes of its target.
	failsOver trait = "fails-over"
	// startsNodes means that a command runs nodes, which it must shut down gracefully.
	startsNodes trait = "starts-nodes"
	// startsNodesOnRequest means that it does so with --cluster.
	startsNodesOnRequest trait = "starts-nodes-on-request"
)

// mark gives c the trait, and returns c.
func (t trait) mark(c *cobra.Command) *cobra.Command {
	if c.Annotations == nil {
		c.Annotations = map[string]string{}
	}
	c.Annotations[string(t)] = "true"
	return c
}

// of reports whether c or one of its parents has the trait.
func (t trait) of(c *cobra.Command) bool {
	return c != nil && (c.Annotations[string(t)] != "" || t.of(c.Parent()))
}
