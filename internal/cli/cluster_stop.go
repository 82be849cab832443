package cli

import (
	"net/http"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

func prepareStopCommand() *cobra.Command {
	var over, grace, outage time.Duration
	c := onNode("prepare-stop", `Drain this node, and wait while the others need it for their majority
It is meant for a stop hook, such as that of the Helm chart. It waits without a limit while
another node serves clients and would lose its majority without this one. If no other node serves
clients, as when all are being stopped, it returns after --outage. Nodes that prepare to stop at
the same time take turns. "cluster undrain" ends the wait, with exit status 1.`,
		func(c *call) error { return prepareStop(c, over, grace, outage) })
	c.Flags().DurationVar(&over, "over", 10*time.Second, "period over which to close the connections")
	c.Flags().DurationVar(&grace, "grace", adminapi.DefaultGrace, "how long a client may take to finish its messages")
	c.Flags().DurationVar(&outage, "outage", 15*time.Second, "how long to wait while no other node serves clients")
	return c
}

func prepareStop(c *call, over, grace, outage time.Duration) error {
	// Draining comes first, because that is how the other nodes learn that this one is about to stop.
	if _, err := awaitDrained(c, over, grace, grace+closingTime); err != nil {
		notice(c.ErrOrStderr(), "%v", err) // clients that linger are no reason to give up the majority
	}
	defer waiting(c.ErrOrStderr(), func() string { return "a majority of the other voters to be up to date" })()
	for lastServed := time.Now(); ; {
		v, err := readStopView(c)
		switch {
		case err != nil && adminapi.StatusOf(err) != http.StatusServiceUnavailable:
			return err
		case err == nil && !v.service.Drained:
			return namedError(c, "node %d is not drained", v.service.Node)
		case err == nil && v.majorityStays():
			return c.printResult(v.quorum, "%s", v.quorum.Why)
		case err == nil && v.othersServe():
			lastServed = time.Now()
		case time.Since(lastServed) >= outage:
			const why = "no other node serves clients, so none needs this one"
			return c.printResult(adminapi.Quorum{MayStop: true, Why: why}, why)
		}
		if !sleep(c.Context(), pollEvery) {
			return c.Context().Err()
		}
	}
}

// stopView is what a node knows about the effect of stopping it. Reading it needs no majority.
type stopView struct {
	service adminapi.NodeService
	quorum  adminapi.Quorum
	cluster adminapi.Cluster
	// answers has an item for each member that answered.
	answers []adminapi.Resources
}

func readStopView(c *call) (v stopView, err error) {
	if v.service, err = ask(c, adminapi.GetNode()); err != nil {
		return v, err
	}
	if v.cluster, err = ask(c, adminapi.GetCluster().With(adminapi.Stale)); err != nil {
		return v, err
	}
	// Standbys neither vote nor serve clients. An older node has none, and does not know the parameter.
	isStandby := func(m adminapi.Member) bool { return m.Role == adminapi.RoleStandby }
	others := adminapi.WithoutStandbys.If(slices.ContainsFunc(v.cluster.Members, isStandby))
	if v.answers, err = list(c, adminapi.ListClusterResources(), others); err != nil {
		return v, err
	}
	v.quorum, err = ask(c, adminapi.GetQuorum())
	return v, err
}

// majorityStays reports whether a majority of the voters stays up to date without this node. Drained nodes stop in
// the order of their IDs, so one with a lower ID does not count: it may be counting on this node.
func (v *stopView) majorityStays() bool {
	voters := 0
	staying := 0
	votes := false
	for i := range v.cluster.Members {
		m := &v.cluster.Members[i]
		if m.Role != "voter" {
			continue
		}
		voters++
		if m.Node == v.service.Node {
			votes = true
		} else if slices.ContainsFunc(v.answers, func(r adminapi.Resources) bool {
			return r.Node == m.Node && !r.Behind && (!r.Drained || r.Node > v.service.Node)
		}) {
			staying++
		}
	}
	return v.quorum.MayStop && (!votes || voters == 1 || staying > voters/2)
}

// othersServe reports whether another node accepts clients.
func (v *stopView) othersServe() bool {
	return slices.ContainsFunc(v.answers, func(r adminapi.Resources) bool {
		return r.Node != v.service.Node && !r.Drained && !r.Behind
	})
}
