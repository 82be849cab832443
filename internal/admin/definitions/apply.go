package definitions

import (
	"context"
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
)

// Apply makes the change. A new user or bridge has no password. It is not an error if the change has been made in
// the meantime, for example by a second run with the same file.
func (c *Change) Apply(ctx context.Context, api adminapi.Client) error {
	if c.Action == Remove {
		return c.remove(ctx, api)
	}
	switch to := c.To.(type) {
	case nil:
		create := adminapi.CreateQueue(c.Name)
		if c.routes != nil {
			create = adminapi.CreateWithRoutes(c.Name, c.routes)
		}
		return create.With(adminapi.OfKind(c.Kind)).Run(ctx, api)
	case Subscription:
		return c.putSubscription(ctx, api, to)
	case adminapi.Settings:
		return adminapi.PutPolicy(c.Name, to).Run(ctx, api)
	case adminapi.Access:
		return c.putAccess(ctx, api, to)
	case adminapi.RouteSpec:
		return c.putRoute(ctx, api, to)
	case adminapi.ScheduleSpec:
		return adminapi.PutSchedule(c.Name, to).Run(ctx, api)
	case adminapi.BridgeSpec:
		return adminapi.PutBridge(c.Name, adminapi.NewBridge{BridgeSpec: to}).Run(ctx, api)
	default:
		return fmt.Errorf("%s %s has a definition of the unknown type %T", c.Kind, c.Name, to)
	}
}

// putSubscription deletes a subscription only if it is in the way, since a create can also make it permanent.
func (c *Change) putSubscription(ctx context.Context, api adminapi.Client, s Subscription) error {
	if old := c.transfers; old != nil {
		return adminapi.TransferSubscription(old.Topic, old.ID, adminapi.SubscriptionOwner{User: s.User}).Run(ctx, api)
	}
	create := adminapi.CreateSubscription(s.Topic, s.NewSubscription)
	err := create.Run(ctx, api)
	if c.deletes == nil || adminapi.StatusOf(err) != http.StatusConflict {
		return err
	}
	if err := c.remove(ctx, api); err != nil {
		return err
	}
	return create.Run(ctx, api)
}

func (c *Change) putAccess(ctx context.Context, api adminapi.Client, to adminapi.Access) error {
	if c.Kind == "role" {
		return adminapi.PutRole(c.Name, to).Run(ctx, api)
	}
	if c.Action == Add {
		err := adminapi.PutUser(c.Name, adminapi.PasswordBody{}).Run(ctx, api.OnlyNew())
		if err = unless(http.StatusPreconditionFailed, err); err != nil {
			return err
		}
	}
	return adminapi.PutUserAccess(c.Name, to).Run(ctx, api)
}

func (c *Change) putRoute(ctx context.Context, api adminapi.Client, to adminapi.RouteSpec) error {
	put := adminapi.PutRoute(c.Name, to)
	if c.Replaces != "" {
		err := put.With(adminapi.Replacing(c.Replaces)).Run(ctx, api)
		if adminapi.StatusOf(err) != http.StatusNotImplemented { // below feature level 6, a rename takes two steps
			return err
		}
	}
	return put.Run(ctx, api)
}

// deletions has the request for each kind that holds no messages.
var deletions = map[string]func(name string) adminapi.Request[adminapi.Done]{
	"policy": adminapi.DeletePolicy, "role": adminapi.DeleteRole, "user": adminapi.DeleteUser,
	"route": adminapi.DeleteRoute, "bridge": adminapi.DeleteBridge, kindSchedule: adminapi.DeleteSchedule,
}

func (c *Change) remove(ctx context.Context, api adminapi.Client) error {
	var deletion adminapi.Request[adminapi.Done]
	switch c.Kind {
	case adminapi.KindQueue, adminapi.KindTopic:
		deletion = adminapi.DeleteQueue(c.Name).With(adminapi.OfKind(c.Kind))
	case kindSubscription:
		deletion = adminapi.DeleteSubscription(c.deletes.Topic, c.deletes.ID)
	default:
		return unless(http.StatusNotFound, deletions[c.Kind](c.Name).Run(ctx, api))
	}
	if !c.AnyMessages {
		deletion = deletion.With(c.Seen.Only()...)
	}
	return unless(http.StatusNotFound, deletion.Run(ctx, api))
}

// unless returns err, or nil if it is an answer with the given status.
func unless(status int, err error) error {
	if adminapi.StatusOf(err) == status {
		return nil
	}
	return err
}
