package definitions

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/broker/command"
)

// Check returns an *adminapi.StatusError if one of the changes needs a higher feature level, adds a name with a stray
// space, or would drop messages that the file does not ask to drop. Call it before the first is applied, so that a file
// is not applied in part.
func Check(ctx context.Context, api adminapi.Source, changes []Change) error {
	var newest Change
	needed := uint32(command.Level1)
	for _, c := range changes {
		if c.loss != "" {
			return &adminapi.StatusError{Code: http.StatusConflict, Text: "nothing was changed, because " + c.loss}
		}
		if c.Action == Add && c.Kind != "policy" && c.Kind != kindSubscription { // those may name an existing address
			if err := adminapi.CheckNoStraySpace(c.Name); err != nil {
				return err
			}
		}
		level, err := c.level()
		if err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
		if level > needed {
			newest, needed = c, level
		}
	}
	if needed == command.Level1 {
		return nil
	}
	level, err := clusterLevel(ctx, api)
	if err != nil || level >= needed {
		return err
	}
	return &adminapi.StatusError{Code: http.StatusNotImplemented, Text: fmt.Sprintf(
		`%s %s needs feature level %d, and the cluster is at %d; nothing was changed: upgrade all nodes, `+
			`then run "oncemq cluster finalize"`, newest.Kind, newest.Name, needed, level)}
}

func clusterLevel(ctx context.Context, api adminapi.Source) (uint32, error) {
	cluster, err := adminapi.GetCluster().Do(ctx, api)
	return cluster.Level, err
}

// lacksAwaitedTargets reports whether the exported cluster is known to be too old for a bridge's await_target.
func (f *File) lacksAwaitedTargets() bool { return f.level != 0 && !command.AwaitedTargets.In(f.level) }

// level returns the feature level of the command that makes the change. Whatever exists can be removed.
func (c *Change) level() (level uint32, err error) {
	var put command.Command
	switch to := c.To.(type) {
	case adminapi.Settings:
		if _, subscription := command.CutSubscription(c.Name); subscription != "" {
			return command.SubscriptionsHavePolicies.Level(), nil
		}
		put, err = policyPut(to)
	case adminapi.Access:
		access := &command.AccessPut{}
		access.Access, err = to.Parse()
		put = access
	case Subscription:
		put = &command.SubscriptionCreate{}
		if c.Transfers() {
			put = &command.SubscriptionTransfer{}
		}
	case adminapi.RouteSpec:
		put, err = to.Parse(c.Name)
	case adminapi.ScheduleSpec:
		put, err = to.Parse(c.Name)
	case adminapi.BridgeSpec:
		put, err = to.Parse(c.Name)
	default:
		return command.Level1, nil
	}
	if err != nil {
		return 0, err
	}
	return command.LevelOf(put), nil
}

// policyPut reads settings as the node will, which gets them as JSON.
func policyPut(shown adminapi.Settings) (*command.PolicyPut, error) {
	text, err := json.Marshal(shown)
	if err != nil {
		return nil, err
	}
	var received adminapi.Settings
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&received); err != nil {
		return nil, err
	}
	values, err := adminapi.ParseSettings(received)
	return &command.PolicyPut{Values: values}, err
}
