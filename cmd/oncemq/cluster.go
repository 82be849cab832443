package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/config"
)

func clusterCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Make a cluster, let nodes join and leave, move its leadership and its clients",
		Long: `Make a cluster, let nodes join and leave, move its leadership and its clients.

  oncemq cluster init --data n1                        # once: prints the first user's password
  oncemq serve --data n1 --peer-listen 10.0.0.1:5673 &
  oncemq cluster token                                 # on that machine, for each node that joins
  oncemq cluster join --token-file - --data n2 --peer-listen 10.0.0.2:5673
  oncemq serve --data n2 --peer-listen 10.0.0.2:5673 &

All but init, join and certify speak to the admin API of a running node.`,
		Args: noVerb,
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	asking := []*cobra.Command{
		joinTokenCommand(),
		destroys(removeCommand()), transferCommand(), finalizeCommand(), setTimeCommand(),
		{
			Use: "step-down", Short: "Move leadership to another node", Args: noArgs,
			RunE: func(c *cobra.Command, _ []string) error { return moveLeader(c, "/api/v1/cluster/step-down", nil) },
		},
		awaitQuorumCommand(), drainCommand(), reviveCommand(), rebalanceCommand(),
	}
	for _, x := range asking {
		c.AddCommand(targeted(formatted(x)))
	}
	for _, x := range []*cobra.Command{initCommand(), joinCommand(), certifyCommand()} {
		c.AddCommand(configured(formatted(x)))
	}
	c.AddCommand(watched(remote("status", "Show the members", clusterStatus)))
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
		return fmt.Errorf("%w: %s takes NODEs, their ids or names", config.ErrUsage, c.CommandPath())
	}
	return nil
}

// ask makes one request to the admin API.
func ask(c *cobra.Command, method, path string, body, answer any) error {
	api, err := clientOf(c)
	if err != nil {
		return err
	}
	return api.Call(c.Context(), method, path, body, answer)
}

func (c *call) writeMembers(out io.Writer, cl *admin.Cluster, columns string) error {
	rows := loosely[[]object](cl.Members)
	for i := range rows {
		rows[i]["state"], rows[i]["clients"] = stateOf(&cl.Members[i], cl.Leader), clientsOf(&cl.Members[i])
	}
	return c.writeTable(out, rows, columns)
}

func clusterStatus(c *call) error {
	var cl admin.Cluster
	if err := c.get(admin.Path("cluster"), &cl); err != nil {
		return err
	}
	return show(c.Command, cl, func(out io.Writer) error {
		if c.text("output") == "name" {
			return c.writeMembers(out, &cl, "name")
		}
		fmt.Fprintf(out, "cluster %s, history %d, leader %d, feature level %d\n", cl.ID, cl.History, cl.Leader, cl.Level)
		if cl.Supported > cl.Level {
			fmt.Fprintf(out, "every member knows feature level %d; \"oncemq cluster finalize\" raises it, and then there is no way back to the version before\n", cl.Supported)
		}
		if err := c.writeMembers(out, &cl, "node name role state connections peer clients | level added"); err != nil {
			return err
		}
		for _, t := range cl.Tokens {
			replace := ""
			if t.Replace != 0 {
				replace = fmt.Sprintf(", in the place of node %d", t.Replace)
			}
			fmt.Fprintf(out, "a token that a node can join with%s, until %s\n", replace, t.Expires.Local().Format(time.DateTime))
		}
		return nil
	})
}

// stateOf is how a member stands, in a word or two.
func stateOf(m *admin.Member, leader uint64) string {
	s := "down"
	switch {
	case m.Up && m.Node == leader:
		s = "leads"
	case m.Up:
		s = "up"
	}
	if m.Leaving {
		s += ", leaving"
	}
	return s
}

// clientsOf are a member's addresses for clients.
func clientsOf(m *admin.Member) string {
	var urls []string
	if m.AMQP != "" {
		urls = append(urls, "amqp://"+m.AMQP)
	}
	if m.AMQPS != "" {
		urls = append(urls, "amqps://"+m.AMQPS)
	}
	return strings.Join(urls, " ")
}

// nodeID is the member of that id or name.
func nodeID(c *cobra.Command, text string) (uint64, error) {
	if id, err := strconv.ParseUint(text, 10, 64); err == nil {
		return id, nil
	}
	var cl admin.Cluster
	if err := ask(c, http.MethodGet, "/api/v1/cluster", nil, &cl); err != nil {
		return 0, err
	}
	var ids []uint64
	for i := range cl.Members {
		if cl.Members[i].Name == text {
			ids = append(ids, cl.Members[i].Node)
		}
	}
	if len(ids) != 1 {
		return 0, fmt.Errorf(`%d members have the name %q; "oncemq cluster status" lists their ids`, len(ids), text)
	}
	return ids[0], nil
}

func transferCommand() *cobra.Command {
	return &cobra.Command{
		Use: "transfer NODE", Short: "Move leadership to a node", Args: oneNode,
		RunE: func(c *cobra.Command, args []string) error {
			id, err := nodeID(c, args[0])
			if err != nil {
				return err
			}
			return moveLeader(c, "/api/v1/cluster/transfer", map[string]uint64{"to": id})
		},
	}
}

func removeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "remove NODE...", Short: "Let members leave, in one step", Args: someNodes,
		Long: `Let members leave. What would leave a cluster of two voters is refused: let another
node join first (cluster token --replace), or name two of three.

A member that is gone never comes back: its directory is worth nothing any more, and
its machine can join again with an empty one.`,
		RunE: removeMembers,
	}
}

func removeMembers(c *cobra.Command, args []string) error {
	var ids []uint64
	for _, a := range args {
		id, err := nodeID(c, a)
		if err != nil {
			return err
		}
		ids = append(ids, id)
	}
	if dry := (&call{Command: c}); dry.is("dry-run") {
		return dry.say(object{"leaving": ids, "dry_run": true}, "the cluster would be asked to let nodes %v leave", ids)
	}
	var answer struct {
		Leaving []uint64 `json:"leaving"`
	}
	if err := ask(c, http.MethodPost, "/api/v1/cluster/remove", map[string][]uint64{"nodes": ids}, &answer); err != nil {
		return err
	}
	return say(c, answer, "nodes %v leave the cluster; \"oncemq cluster status\" shows them until they are gone", answer.Leaving)
}

func moveLeader(c *cobra.Command, path string, body any) error {
	var answer struct {
		Leader uint64 `json:"leader"`
	}
	if err := ask(c, http.MethodPost, path, body, &answer); err != nil {
		return err
	}
	return say(c, answer, "node %d leads", answer.Leader)
}

func awaitQuorumCommand() *cobra.Command {
	var timeout time.Duration
	c := &cobra.Command{
		Use: "await-quorum", Short: "Wait until this node can be stopped without the cluster losing its majority", Args: noArgs,
		Long: `Wait until this node can be stopped without the cluster losing its majority: until
enough other nodes are there and have all that was acknowledged. For a lone node it
returns at once, and says so. Exit status 1: not within the time.`,
		RunE: func(c *cobra.Command, _ []string) error { return awaitQuorum(c, timeout) },
	}
	c.Flags().DurationVar(&timeout, "timeout", 10*time.Minute, "how long it waits")
	return c
}

// pollEvery is how often a command asks again for what it waits for.
const pollEvery = 200 * time.Millisecond

func awaitQuorum(c *cobra.Command, timeout time.Duration) error {
	late := time.After(timeout)
	for {
		var q admin.Quorum
		err := ask(c, http.MethodGet, "/api/v1/node/quorum", nil, &q)
		switch {
		case err == nil && q.MayStop:
			return say(c, q, "%s", q.Why)
		case err != nil && admin.StatusOf(err) != http.StatusServiceUnavailable:
			return err
		case err != nil:
			q.Why = err.Error()
		}
		select {
		case <-time.After(pollEvery):
		case <-late:
			return fmt.Errorf("after %s this node still can't be stopped: %s", timeout, q.Why)
		case <-c.Context().Done():
			return c.Context().Err()
		}
	}
}

func drainCommand() *cobra.Command {
	var over, timeout time.Duration
	c := &cobra.Command{
		Use: "drain", Short: "Move this node's leadership and clients to other nodes", Args: noArgs,
		Long: `Move this node's leadership and clients to other nodes, before it is stopped or worked
on: it is not ready and lets nobody in until "cluster revive" or a restart, and goes on
to vote and to keep the log. Returns once no client is left.`,
		RunE: func(c *cobra.Command, _ []string) error { return drain(c, over, timeout) },
	}
	c.Flags().DurationVar(&over, "over", 10*time.Second, "over how long the connections are closed")
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long it waits beyond that; 0: not at all")
	return c
}

func drain(c *cobra.Command, over, timeout time.Duration) error {
	var s admin.NodeService
	err := ask(c, http.MethodPost, "/api/v1/node/drain", map[string]string{"over": over.String()}, &s)
	late := time.After(over + timeout)
	for err == nil && timeout > 0 && (s.Connections > 0 || s.Leads && !alone(c)) {
		select {
		case <-time.After(pollEvery):
		case <-late:
			return fmt.Errorf("node %d still has %d connections after %s (leads: %v); it goes on draining", s.Node, s.Connections, over+timeout, s.Leads)
		case <-c.Context().Done():
			return c.Context().Err()
		}
		if err = ask(c, http.MethodGet, "/api/v1/node", nil, &s); err == nil && !s.Drained {
			return fmt.Errorf("node %d was revived meanwhile", s.Node)
		}
	}
	if err != nil {
		return err
	}
	return say(c, s, "node %d is drained, %d connections are left", s.Node, s.Connections)
}

// alone says that no other node could lead.
func alone(c *cobra.Command) bool {
	var cl admin.Cluster
	if ask(c, http.MethodGet, "/api/v1/cluster", nil, &cl) != nil {
		return false
	}
	for i := range cl.Members {
		if m := &cl.Members[i]; m.Node != cl.Node && m.Role == "voter" && m.Up {
			return false
		}
	}
	return true
}

func reviveCommand() *cobra.Command {
	return &cobra.Command{
		Use: "revive", Short: "Open a drained node to clients again", Args: noArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var s admin.NodeService
			if err := ask(c, http.MethodPost, "/api/v1/node/revive", nil, &s); err != nil {
				return err
			}
			return say(c, s, "node %d is open to clients", s.Node)
		},
	}
}

func rebalanceCommand() *cobra.Command {
	var over time.Duration
	c := &cobra.Command{
		Use: "rebalance", Short: "Close this node's connections above the average", Args: noArgs,
		Long: `Close this node's connections above the average of the nodes that are up, so that they
go to others, as is of use for the nodes that had all clients while others were
restarted: "cluster status" shows which. It acts on the node that is asked alone: where two
have more than the average, ask each of them.`,
		RunE: func(c *cobra.Command, _ []string) error {
			var r admin.Rebalanced
			if err := ask(c, http.MethodPost, "/api/v1/node/rebalance", map[string]string{"over": over.String()}, &r); err != nil {
				return err
			}
			return say(c, r, "%d connections, %d on average; %d are being closed", r.Connections, r.Average, r.Closing)
		},
	}
	c.Flags().DurationVar(&over, "over", 10*time.Second, "over how long the connections are closed")
	return c
}
