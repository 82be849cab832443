package command

import "strings"

// Right is one thing that may be done with an address (access.md), or a set of them. Values are stored and replicated.
type Right uint8

// The rights. None implies another.
const (
	RightSend Right = 1 << iota
	RightConsume
	RightBrowse
	RightCreate
	RightDelete
	RightManage
	RightView

	// ClientRights are those that the frames of AMQP need.
	ClientRights = RightSend | RightConsume | RightBrowse | RightCreate
	AllRights    = RightView<<1 - 1
)

// Names are those of the set's rights, in the order above.
func (r Right) Names() (names []string) {
	for i, name := range []string{"send", "consume", "browse", "create", "delete", "manage", "view"} {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// String is the names with commas between them.
func (r Right) String() string { return strings.Join(r.Names(), ",") }

// Names that only a pattern covers which begins with their own first word.
const (
	// ClusterAddress stands for all that is no address: nodes, users, backups, others' transactions.
	ClusterAddress = "$cluster"
	// EventsPrefix begins the topics on which nodes tell what happens.
	EventsPrefix = "$events."
)

// Grant gives rights to the addresses that a pattern names.
type Grant struct {
	Pattern string
	Rights  Right
}

// Limits bound a user; 0 is no bound of its own.
type Limits struct {
	// Connections counts those to all nodes, Links those of one connection.
	Connections, Links uint32
	// MessageBytes is the size of the largest message that it may send.
	MessageBytes uint32
	Quotas
}

// Quotas are the limits on what a user takes from the whole cluster. They need feature level 3.
type Quotas struct {
	// Queues counts the queues, topics and subscriptions that the user has created, temporary ones included.
	Queues uint32
	// StoredBytes is the total size of the stored messages that the user has sent.
	StoredBytes uint64
	// SendRate is in messages per second.
	SendRate uint32
}

// The roles that every cluster has.
const (
	RoleAdmin   = "admin"
	RoleClient  = "client"
	RoleMonitor = "monitor"
)

// BuiltinRoles are those, by name. They belong to the feature level, and are never changed.
var BuiltinRoles = map[string]*Permit{
	RoleAdmin:   {Grants: []Grant{{AnyWords, AllRights}, {ClusterAddress, AllRights}, {EventsPrefix + AnyWords, AllRights}}},
	RoleClient:  {Grants: []Grant{{AnyWords, ClientRights}}},
	RoleMonitor: {Grants: []Grant{{AnyWords, RightView}, {ClusterAddress, RightView}, {EventsPrefix + AnyWords, RightConsume | RightView}}},
}

// Permit is all that somebody may do, by grants and roles together; nil allows nothing. It is shared, and never changed.
type Permit struct {
	Grants []Grant
	Limits Limits
}

// Allows reports whether the permit gives all of the rights on an address. AMQP and the admin API both decide access
// here. If the address is a pattern, each right must come from one grant that covers all of it. All temporary queues
// go by the name temp-queue, and all temporary topics by temp-topic. Allows does not allocate: the anonymous relay
// calls it for each message.
func (p *Permit) Allows(rights Right, address string) bool {
	return p.allows(rights, address, grantCovers)
}

// Includes reports whether the permit gives all that a grant gives, by the rules of a feature level.
func (p *Permit) Includes(level uint32, g Grant) bool {
	if level < Level3 {
		return p.allows(g.Rights, g.Pattern, grantCoversAtLevel2)
	}
	return p.Allows(g.Rights, g.Pattern)
}

func (p *Permit) allows(rights Right, address string, covers func(grant, address string) bool) bool {
	if p == nil {
		return false
	}
	for _, prefix := range []string{TemporaryQueuePrefix, TemporaryTopicPrefix} {
		if strings.HasPrefix(address, prefix) {
			address = strings.TrimSuffix(prefix, ":")
		}
	}
	for _, g := range p.Grants {
		if g.Rights&rights != 0 && covers(g.Pattern, address) {
			if rights &^= g.Rights; rights == 0 {
				return true
			}
		}
	}
	return false
}

// Has says that there is an address to which it gives one of the rights.
func (p *Permit) Has(rights Right) bool {
	for i := 0; p != nil && i < len(p.Grants); i++ {
		if p.Grants[i].Rights&rights != 0 {
			return true
		}
	}
	return false
}
