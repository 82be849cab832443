package command

import "strings"

// Right is one thing that may be done with an address (faults.md 3.2), or a set of them. Values are stored and replicated.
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

// Allows is the one place where it is decided whether somebody has rights to an address, for AMQP and the admin API alike. Of an address with wildcards one grant has
// to cover all that it stands for. All temporary queues go by the name temp-queue, all temporary topics by temp-topic.
func (p *Permit) Allows(rights Right, address string) bool {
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

// covers says that pattern names whatever address does. It allocates nothing: the anonymous relay asks for each message.
func covers(pattern, address string) bool {
	if strings.HasPrefix(address, "$") != strings.HasPrefix(pattern, "$") {
		return false
	}
	at, w := 0, 0       // where the next words begin
	many, from := -1, 0 // behind the last # that was met, and behind what it takes
	for w <= len(address) {
		want, next := wordAt(pattern, at)
		word, behind := wordAt(address, w)
		switch {
		case want == AnyWords:
			at, many, from = next, next, w
		case at <= len(pattern) && (want == word || want == AnyWord && word != AnyWords):
			at, w = next, behind
		case many >= 0:
			_, from = wordAt(address, from)
			at, w = many, from
		default:
			return false
		}
	}
	for want := AnyWords; want == AnyWords; want, at = wordAt(pattern, at) {
		if at > len(pattern) {
			return true
		}
	}
	return false
}

// wordAt is the word that begins at a byte, and where the next one does: beyond the length behind the last.
func wordAt(name string, at int) (word string, next int) {
	word, _, _ = strings.Cut(name[min(at, len(name)):], ".")
	return word, at + len(word) + 1
}
