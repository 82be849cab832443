package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
)

func routeCommand() *cobra.Command {
	add := onCluster("add NAME", `Create a route
It moves messages, unless you give --copy. Both addresses must exist. Messages that are already
stored stay where they are. The command needs feature level 5.`, func(c *call) error {
		return putRoute(c, c.api.OnlyNew(), adminapi.RouteSpec{}, "created")
	})
	set := onCluster("set NAME", `Change a route
Whatever you do not give stays as it is. Each message takes either the old route or the new one.`, setRoute)
	for _, c := range []*cobra.Command{add, set} {
		c.Flags().String("from", "", "the source: the `ADDRESS` to which clients send")
		c.Flags().String("to", "", "the target `ADDRESS`")
		c.Flags().Bool("copy", false, "leave each message in the source too")
		c.Flags().StringP("selector", "s", "", "take only messages that match this JMS `SELECTOR`")
		c.Flags().String("owner", "", "suspend the route while this `USER` lacks the permissions for it")
	}
	f := adminapi.FieldsOf[adminapi.Route]()
	columns := columnsOf(&f.Name, &f.State, &f.From, &f.To, &f.Copy, &f.Selector, &f.Messages).andWide(&f.Owner)
	return noun("route", `Copy or move what is sent to an address
A route acts in the same step as the send, so it is part of the sender's transaction.`,
		add, set, lister(adminapi.ListRoutes(), "List the routes", columns),
		inspector("NAME", "route", adminapi.ListRoutes(), columns),
		destructive(onCluster("rm NAME", "Remove a route; its addresses and their messages stay", removeRoute)))
}

func setRoute(c *call) error {
	var r adminapi.Route
	api, err := adminapi.GetRoute(c.args[0]).IfUnchanged(c.Context(), c.api, &r)
	if err != nil {
		return err
	}
	return putRoute(c, api, r.RouteSpec, "changed")
}

// putRoute stores want, with the changes that the flags make.
func putRoute(c *call, api adminapi.Client, want adminapi.RouteSpec, done string) error {
	texts := map[string]*string{"from": &want.From, "to": &want.To, "selector": &want.Selector, "owner": &want.Owner}
	for flag, field := range texts {
		if c.Flags().Changed(flag) {
			*field = c.text(flag)
		}
	}
	if c.Flags().Changed("copy") {
		want.Copy = c.is("copy")
	}
	name := c.args[0]
	if _, err := want.Parse(name); err != nil {
		return fmt.Errorf("%w: %w", config.ErrUsage, err)
	}
	if err := c.checkOwnerFlag(); err != nil {
		return err
	}
	answer, err := adminapi.PutRoute(name, want).Do(c.Context(), api)
	if err != nil {
		return err
	}
	if want.Owner != "" {
		stored, _ := ask(c, adminapi.GetRoute(name)) // only for the warning
		if stored.State == adminapi.RouteSuspended {
			c.PrintErrf("warning: route %s is suspended, because %s is no user or lacks a permission\n", name, stored.Owner)
		}
	}
	return c.printResult(answer, "route %s was %s", name, done)
}

func removeRoute(c *call) error {
	name := c.args[0]
	if c.is("dry-run") { // a real removal must also work for a manager of the target, who may not see the route
		if err := tell(c, adminapi.GetRoute(name)); err != nil {
			return err
		}
	}
	if err := c.confirm("Remove route %s?", name); err != nil {
		return err
	}
	return change(c, adminapi.DeleteRoute(name), "route "+name, "removed")
}

// checkOwnerFlag refuses an --owner that would not take effect. A user who does not manage the cluster owns each route
// or schedule that it stores.
func (c *call) checkOwnerFlag() error {
	if !c.Flags().Changed("owner") {
		return nil
	}
	me, err := ask(c, adminapi.GetIdentity())
	if err != nil || me.User == c.text("owner") || slices.Contains(me.ClusterPermissions, "manage") {
		return err
	}
	return fmt.Errorf("nothing was changed: user %s lacks the manage permission on $cluster, so it can only be the "+
		"owner itself", me.User)
}
