package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Create a cluster, add and remove nodes, move leadership and clients",
		Long: `Create a cluster, add and remove nodes, and move leadership and clients.

Nodes with the same settings members and cluster-secret-file form a cluster by themselves; see
"oncemq serve --help". Only a cluster without those settings needs init, token and join.

All commands except init, join and certify use the admin API of a running node.`,
		Args: noVerb,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	remotes := []*cobra.Command{
		joinTokenCommand(),
		destructive(removeCommand()), transferCommand(), setTimeCommand(),
		{
			Use: "step-down", Short: "Move leadership to another node", Args: noArgs,
			RunE: connected(func(c *call) error { return moveLeader(c, adminapi.StepDown()) }),
		},
	}
	for _, x := range remotes {
		c.AddCommand(withTarget(withOutput(x), anyNode))
	}
	c.AddCommand(finalizeCommand())
	for _, x := range []*cobra.Command{awaitQuorumCommand(), drainCommand(), undrainCommand(), rebalanceCommand()} {
		c.AddCommand(withTarget(withOutput(x), thisNode))
	}
	for _, x := range []*cobra.Command{initCommand(), joinCommand(), certifyCommand()} {
		c.AddCommand(defaultToSettings(withOutput(x)))
	}
	c.AddCommand(prepareStopCommand(), switchoverCommand(), promoteCommand())
	c.AddCommand(withWatch(onCluster("status", "Show the members, with their memory and disk space", clusterStatus)))
	return c
}

func oneNode(c *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%w: %s takes one NODE, its id or name", config.ErrUsage, c.CommandPath())
	}
	return nil
}

func someNodes(c *cobra.Command, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("%w: %s takes one or more NODEs, by id or name", config.ErrUsage, c.CommandPath())
	}
	return nil
}

// nodeID resolves a member's ID or name to its ID.
func nodeID(c *call, text string) (uint64, error) {
	if id, err := strconv.ParseUint(text, 10, 64); err == nil {
		return id, nil
	}
	cl, err := ask(c, adminapi.GetCluster())
	if err != nil {
		return 0, err
	}
	var ids []uint64
	for i := range cl.Members {
		if cl.Members[i].Name == text {
			ids = append(ids, cl.Members[i].Node)
		}
	}
	if len(ids) == 0 {
		return 0, fmt.Errorf(`no member has the name %q; "oncemq cluster status" lists the members`, text)
	}
	if len(ids) > 1 {
		return 0, fmt.Errorf(`%d members have the name %q; "oncemq cluster status" lists their ids`, len(ids), text)
	}
	return ids[0], nil
}

func transferCommand() *cobra.Command {
	return &cobra.Command{
		Use: "transfer NODE", Short: "Move leadership to a node", Args: oneNode,
		RunE: connected(func(c *call) error {
			id, err := nodeID(c, c.args[0])
			if err != nil {
				return err
			}
			return moveLeader(c, adminapi.TransferLeadership(adminapi.TransferBody{To: id}))
		}),
	}
}

func removeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "remove NODE...", Short: "Remove members from the cluster, in one step", Args: someNodes,
		Long: `Remove members from the cluster. A removal that would leave two voters is refused: add a
replacement first (cluster token --replace), or remove two of the three at once. If one of five
voters is removed, three keep their vote and the fourth becomes a learner.

Removal is permanent, and the member's data directory can no longer be used. Its machine can
join again with an empty directory.`,
		RunE: connected(removeMembers),
	}
}

func removeMembers(c *call) error {
	var ids []uint64
	for _, a := range c.args {
		id, err := nodeID(c, a)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	if err := c.confirmRemaining(ids); err != nil {
		return err
	}
	names := namesOf(c) // afterwards the members may be gone
	if c.is("dry-run") {
		return c.printResult(object{"leaving": ids, "dry_run": true}, "nodes %v would be removed from the cluster%s",
			ids, names.Legend(ids...))
	}
	answer, err := ask(c, adminapi.RemoveMembers(adminapi.RemoveBody{Nodes: ids}))
	if err != nil {
		return err
	}
	return c.printResult(answer, "removing nodes %v; \"oncemq cluster status\" lists them until they are gone%s",
		answer.Nodes(), names.Legend(answer.Nodes()...))
}

// confirmRemaining warns, and asks on a terminal, if too few of the members that would remain are up to form a
// majority. A removal cannot be taken back, and that one is probably a mistake.
func (c *call) confirmRemaining(removed []uint64) error {
	cl, err := ask(c, adminapi.GetCluster())
	if err != nil {
		return nil // the removal needs another permission, and reports its own errors
	}
	down, stuck := downAfterRemoval(cl.Members, removed)
	if !stuck {
		return nil
	}
	c.PrintErrf("warning: the remaining members have no majority while these are down: %s; "+
		"the removal cannot finish until they return or are replaced\n", strings.Join(down, ", "))
	return c.confirm("Remove nodes %v%s permanently?", removed, cl.Names().Legend(removed...))
}

// downAfterRemoval returns the names of the remaining members that are down, and whether the others are too few for a
// majority of one, three or five voters.
func downAfterRemoval(members []adminapi.Member, removed []uint64) (down []string, stuck bool) {
	up := 0
	for i := range members {
		switch m := &members[i]; {
		case m.Leaving || m.Role == adminapi.RoleStandby || slices.Contains(removed, m.Node):
		case m.Up:
			up++
		default:
			down = append(down, m.Name)
		}
	}
	return down, up < (min(up+len(down), 5)+1)/2
}

func moveLeader(c *call, r adminapi.Request[adminapi.Leader]) error {
	answer, err := ask(c, r)
	if err != nil {
		return err
	}
	return printNamed(c, answer, "node %d leads", answer.Node())
}

func awaitQuorumCommand() *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use: "await-quorum", Short: "Wait until this node can be stopped without losing the quorum", Args: noArgs,
		Long: `Wait until this node can be stopped without losing the quorum, that is, until enough other nodes
are up and have everything that was acknowledged. On a single node it reports that and returns
immediately.

Exit status 1 means that the timeout expired.`,
		RunE: connected(func(c *call) error { return awaitQuorum(c, timeout) }),
	}
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long to wait")
	return c
}

// pollEvery is how often a command polls while it waits.
const pollEvery = 200 * time.Millisecond

func awaitQuorum(c *call, timeout time.Duration) error {
	late := time.After(timeout)
	defer waiting(c.ErrOrStderr(), func() string { return "a majority of the other voters to be up to date" })()
	for {
		q, err := ask(c, adminapi.GetQuorum())
		switch {
		case err == nil && q.MayStop:
			if up, open := otherVoters(c); up && !open {
				c.PrintErrln(`warning: the other voters are drained, so none would take clients; ` +
					`run "oncemq cluster undrain" on them`)
			}
			return c.printResult(q, "%s", q.Why)
		case err != nil && adminapi.StatusOf(err) != http.StatusServiceUnavailable:
			return err
		case err != nil:
			q.Why = err.Error()
		}
		select {
		case <-time.After(pollEvery):
		case <-late:
			return fmt.Errorf("after %s this node still can't be stopped safely: %s", timeout, q.Why)
		case <-c.Context().Done():
			return c.Context().Err()
		}
	}
}

func drainCommand() *cobra.Command {
	var over, grace, timeout time.Duration
	c := &cobra.Command{
		Use: "drain", Short: "Move this node's leadership and clients to other nodes", Args: noArgs,
		Long: `Move this node's leadership and clients to other nodes before maintenance. The command returns
once no client is left.

A client that holds messages gets no more, and may finish them for up to --grace. Then its
connection is closed, and they go to other consumers. If you give --grace, --timeout counts from
its end. Otherwise the grace ends 2 s before a short --timeout.

A drained node reports not ready and refuses clients until "cluster undrain" or a restart. It
still votes and replicates the log. If all voters are drained, one of them leads.`,
		RunE: connected(func(c *call) error { return drain(c, over, grace, timeout) }),
	}
	c.Flags().DurationVar(&over, "over", 10*time.Second, "period over which to close the connections")
	c.Flags().DurationVar(&grace, "grace", adminapi.DefaultGrace, "how long a client may take to finish its messages")
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait after --over; 0 returns immediately")
	return c
}

// closingTime is the part of a drain's time-out that the default grace leaves for closing the connections.
const closingTime = 2 * time.Second

func drain(c *call, over, grace, timeout time.Duration) error {
	if timeout > 0 && c.Flags().Changed("grace") {
		timeout += grace
	} else if timeout > 0 {
		grace = min(grace, max(timeout-closingTime, 0))
	}
	s, err := awaitDrained(c, over, grace, timeout)
	if err != nil {
		return err
	}
	return printNamed(c, s, "node %d is drained, %d connections are left", s.Node, s.Connections)
}

// startDrain asks the node to drain. An older node refuses the key grace, which matters only if the user has given it.
func startDrain(c *call, over, grace time.Duration) (adminapi.NodeService, error) {
	s, err := ask(c, adminapi.DrainNode(adminapi.OverBody{Over: over.String(), Grace: grace.String()}))
	if adminapi.StatusOf(err) == http.StatusBadRequest && !c.Flags().Changed("grace") {
		return ask(c, adminapi.DrainNode(adminapi.OverBody{Over: over.String()}))
	}
	return s, err
}

// awaitDrained drains the node, and waits until its clients and leadership have moved.
func awaitDrained(c *call, over, grace, timeout time.Duration) (s adminapi.NodeService, err error) {
	s, err = startDrain(c, over, grace)
	late := time.After(over + timeout)
	defer waiting(c.ErrOrStderr(), func() string { return "clients and leadership to move to other nodes" })()
	for err == nil && timeout > 0 && (s.Connections > 0 || (s.Leads && !onlyCandidate(c))) {
		select {
		case <-time.After(pollEvery):
		case <-late:
			return s, namedError(c, "node %d still has %d connections after %s (leader: %v); it continues to drain",
				s.Node, s.Connections, over+timeout, s.Leads)
		case <-c.Context().Done():
			return s, c.Context().Err()
		}
		if s, err = ask(c, adminapi.GetNode()); err == nil && !s.Drained {
			return s, namedError(c, "node %d was undrained in the meantime", s.Node)
		}
	}
	return s, err
}

// onlyCandidate reports whether leadership has nowhere to go, because the other voters are down or drained.
func onlyCandidate(c *call) bool {
	_, open := otherVoters(c)
	return !open
}

// otherVoters reports whether another voter is up, and whether one is also open to clients. In doubt, both are true.
func otherVoters(c *call) (up, open bool) {
	cl, err := ask(c, adminapi.GetCluster())
	if err != nil {
		return true, true
	}
	resources, _ := list(c, adminapi.ListClusterResources(), adminapi.WithoutStandbys) // an old node lacks the route
	isOther := func(node uint64) bool { return node != cl.Node }
	up = slices.ContainsFunc(cl.OpenVoters(nil), isOther)
	open = slices.ContainsFunc(cl.OpenVoters(resources), isOther)
	return up, open
}

func undrainCommand() *cobra.Command {
	return &cobra.Command{
		Use: "undrain", Short: "Let a drained node accept clients again", Args: noArgs,
		RunE: connected(func(c *call) error {
			s, err := ask(c, adminapi.Undrain())
			if err != nil {
				return err
			}
			return printNamed(c, s, "node %d is open to clients", s.Node)
		}),
	}
}

func rebalanceCommand() *cobra.Command {
	var over time.Duration
	c := &cobra.Command{
		Use: "rebalance", Short: "Move this node's excess connections to other nodes", Args: noArgs,
		Long: `Close this node's connections in excess of the average across running nodes, so that those
clients reconnect elsewhere. Use it after a rolling restart has left most clients on one node;
"cluster status" shows the counts. It affects only the node that you ask, so run it on each node
that is above the average.`,
		RunE: connected(func(c *call) error {
			r, err := ask(c, adminapi.RebalanceNode(adminapi.OverBody{Over: over.String()}))
			if err != nil {
				return err
			}
			return c.printResult(r, "%d connections, %d on average; %d are being closed", r.Connections, r.Average, r.Closing)
		}),
	}
	c.Flags().DurationVar(&over, "over", 10*time.Second, "period over which to close the connections")
	return c
}
