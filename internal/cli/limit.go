package cli

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/config"
	"github.com/oncemq/oncemq/internal/input"
)

const aboutLimits = `
  connections    connections to all nodes
  links          links per connection
  message-bytes  size of one message
  queues         queues, topics and subscriptions that the user has created
  stored-bytes   size of the stored messages that the user has sent since this limit was set
  send-rate      messages per second; a faster sender is slowed down
Lowering a limit closes and deletes nothing.`

func limitCommand() *cobra.Command {
	f := adminapi.FieldsOf[adminapi.User]()
	c := noun("limit", "Manage per-user limits and quotas"+aboutLimits,
		lister(adminapi.ListUsers(), "List the users' limits and their current usage",
			columnsOf(&f.Name, &f.Limits, &f.Usage)),
		onCluster("set USER LIMIT=N...", "Set limits; 0 means no limit"+aboutLimits, func(c *call) error {
			return c.editAccess(func(a *adminapi.Access) error {
				for _, arg := range c.args[1:] {
					if err := setLimit(&a.Limits, arg); err != nil {
						return err
					}
				}
				return nil
			})
		}),
		destructive(onCluster("rm USER", "Remove all of a user's limits", func(c *call) error {
			return c.editAccess(func(a *adminapi.Access) error { a.Limits = adminapi.Limits{}; return nil })
		})))
	c.Aliases = []string{"quota"}
	return c
}

// limitValue reads the value of the named limit. A send rate counts messages, so a size would be a misunderstanding.
func limitValue(name, text string) (uint64, error) {
	switch name {
	case "send-rate":
		return input.Number(strings.TrimSuffix(strings.TrimSpace(text), "/s"))
	case "queues":
		return input.Number(text)
	}
	n, err := config.ParseBytes(text)
	return uint64(n), err
}

// setLimit reads NAME=VALUE into l.
func setLimit(l *adminapi.Limits, arg string) error {
	small := map[string]*uint32{
		"connections": &l.Connections, "links": &l.Links, "message-bytes": &l.MessageBytes,
		"queues": &l.Queues, "send-rate": &l.SendRate,
	}
	name, text, _ := strings.Cut(arg, "=")
	name = strings.TrimSpace(name)
	n, err := limitValue(name, text)
	switch {
	case name != "stored-bytes" && small[name] == nil:
		names := append(slices.Sorted(maps.Keys(small)), "stored-bytes")
		return fmt.Errorf("%w: %q isn't a limit; the limits are %s%s",
			config.ErrUsage, arg, strings.Join(names, ", "), input.DidYouMean(name, names))
	case err != nil:
		return fmt.Errorf("%w: %q isn't a limit, such as queues=10, stored-bytes=1GiB or send-rate=500: %w",
			config.ErrUsage, arg, err)
	case name == "stored-bytes":
		l.StoredBytes = n
	case n > math.MaxUint32:
		return fmt.Errorf("%w: %q isn't a limit: the highest value is %d", config.ErrUsage, arg, uint32(math.MaxUint32))
	default:
		*small[name] = uint32(n)
	}
	return nil
}
