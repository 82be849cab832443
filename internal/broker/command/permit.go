package command

import "strings"

// Permission is one operation that may be allowed on an address, or a set of them; see access.md. The values
// are stored and replicated.
type Permission uint8

// The permissions. None implies another.
const (
	PermSend Permission = 1 << iota
	PermConsume
	PermBrowse
	PermCreate
	PermDelete
	PermManage
	PermView

	// ClientPerms are the permissions that messaging clients need.
	ClientPerms = PermSend | PermConsume | PermBrowse | PermCreate
	AllPerms    = PermView<<1 - 1
)

// Names returns the names of the permissions in the set, in the order of the constants.
func (r Permission) Names() (names []string) {
	for i, name := range []string{"send", "consume", "browse", "create", "delete", "manage", "view"} {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// String returns the names, separated by commas.
func (r Permission) String() string { return strings.Join(r.Names(), ",") }

// The broker's own names. No leading wildcard covers them, so a pattern must spell out their first word.
const (
	// ClusterAddress is the name under which permissions on everything other than addresses are granted: nodes,
	// users, backups and other users' transactions.
	ClusterAddress = "$cluster"
	// EventsPrefix starts the names of the topics on which nodes publish events.
	EventsPrefix = "$events."
)

// Grant gives permissions on the addresses that match a pattern.
type Grant struct {
	Pattern string
	Perms   Permission
}

// Limits restrict a user. A field that is 0 sets no limit for this user.
type Limits struct {
	// Connections counts the user's connections to all nodes, and Links the links of one connection.
	Connections, Links uint32
	// MessageBytes is the size of the largest message that the user may send.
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

// BuiltinRoles holds those roles by name. They are part of the replicated behaviour, and must not be modified.
var BuiltinRoles = map[string]*Permit{
	RoleAdmin:  {Grants: []Grant{{AnyWords, AllPerms}, {ClusterAddress, AllPerms}, {EventsPrefix + AnyWords, AllPerms}}},
	RoleClient: {Grants: []Grant{{AnyWords, ClientPerms}}},
	RoleMonitor: {Grants: []Grant{
		{AnyWords, PermView},
		{ClusterAddress, PermView},
		{EventsPrefix + AnyWords, PermConsume | PermView},
	}},
}

// Permit holds a user's effective permissions and limits, from its own grants and its roles together. A nil
// Permit allows nothing. It is shared, and must not be modified.
type Permit struct {
	Grants []Grant
	Limits Limits
}

// Allows reports whether the permit gives all of perms on an address. Client protocols and the admin API both
// decide access here. If the address is a pattern, each permission must come from one grant that covers all of
// it. All temporary queues go by the name temp-queue, and all temporary topics by temp-topic. Allows does not
// allocate, because the anonymous relay calls it for each message.
//
// A history can only be browsed, viewed and managed, by those who may do so to its address. Grants on its own name
// count only in BrowsesHistoryOf.
func (p *Permit) Allows(perms Permission, address string) bool {
	address, isHistory := CutHistory(address)
	if isHistory && perms&^historyPerms != 0 {
		return false
	}
	return p.allows(perms, address, grantCovers)
}

// Includes reports whether the permit gives all that a grant gives, by the rules of a feature level.
func (p *Permit) Includes(level uint32, g Grant) bool {
	if !DeadLetterGrants.In(level) {
		return p.allows(g.Perms, g.Pattern, grantCoversAtLevel2)
	}
	return p.allows(g.Perms, g.Pattern, grantCovers)
}

func (p *Permit) allows(perms Permission, address string, covers func(grant, address string) bool) bool {
	if p == nil {
		return false
	}
	for _, prefix := range []string{TemporaryQueuePrefix, TemporaryTopicPrefix} {
		if strings.HasPrefix(address, prefix) {
			address = strings.TrimSuffix(prefix, ":")
		}
	}
	for _, g := range p.Grants {
		if g.Perms&perms != 0 && covers(g.Pattern, address) {
			if perms &^= g.Perms; perms == 0 {
				return true
			}
		}
	}
	return false
}

// Has reports whether the permit gives any of perms on any address.
func (p *Permit) Has(perms Permission) bool {
	for i := 0; p != nil && i < len(p.Grants); i++ {
		if p.Grants[i].Perms&perms != 0 {
			return true
		}
	}
	return false
}
