package adminapi

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Parameter is a query parameter. docs/openapi.json says which ones an operation takes. The zero value adds nothing.
type Parameter struct{ name, value string }

// If returns p if the condition holds, and otherwise the zero Parameter.
func (p Parameter) If(condition bool) Parameter {
	if !condition {
		return Parameter{}
	}
	return p
}

// These parameters have no value to choose.
var (
	Consumed        = Parameter{"consumed", "true"}
	Force           = Parameter{"force", "true"}
	Inherit         = Parameter{"inherit", "true"}
	Inspect         = Parameter{"inspect", "true"}
	OnlyOnHold      = Parameter{"on-hold", "true"}
	Removing        = Parameter{"removing", "true"}
	Stale           = Parameter{"stale", "true"}
	StoreInClear    = Parameter{"store-in-clear", "true"}
	WithoutStandbys = Parameter{"standbys", "false"}
)

// These query parameters limit how many messages a deletion or a purge may remove, and which.
const (
	MaxRemoved = "max-removed"
	Mark       = "mark"
)

// Seen describes the messages that a user has agreed to remove.
type Seen struct {
	Messages uint64
	// Mark is the [Queue.Mark] that was read together with their number. A node of an older release gives none.
	Mark string
}

// Only returns the parameters that make a deletion or a purge fail with 412 if it would remove other messages.
func (s Seen) Only() []Parameter {
	return []Parameter{{MaxRemoved, fmt.Sprint(s.Messages)}, Parameter{Mark, s.Mark}.If(s.Mark != "")}
}

// OfKind makes a request fail if its address exists and is not of this kind: KindQueue, KindTopic, or "" for either.
func OfKind(kind string) Parameter { return Parameter{"kind", kind} }

// OnAddress narrows a user's permissions to those on an address.
func OnAddress(address string) Parameter { return Parameter{"address", address} }

// LookingUp asks whether an address knows this duplicate ID.
func LookingUp(id string) Parameter { return Parameter{"id", id} }

// IdleFor narrows a removal of leftovers to those that have been unused for this long.
func IdleFor(d time.Duration) Parameter { return Parameter{"idle", d.String()} }

// Replacing removes another route in the same step.
func Replacing(route string) Parameter { return Parameter{"replaces", route} }

// WithKey ends the ID of a schedule's run with key, so that a repeat is a duplicate. With "", the node chooses one.
func WithKey(key string) Parameter { return Parameter{"key", key}.If(key != "") }

// Deciding names the prepared transaction to decide.
func Deciding(x *Transaction) []Parameter { return []Parameter{{"user", x.User}, {"xid", x.XID}} }

// Where narrows a list by a condition as people type it, such as depth>0.
func Where(condition string) Parameter { return Parameter{"where", condition} }

// Is narrows a list to the items whose field has the value. Here and below, a field is one of [FieldsOf].
func Is[V comparable](field *V, value V) Parameter {
	return Where(Key(field) + "=" + fmt.Sprint(value))
}

// IsNot narrows a list to the items whose field has another value.
func IsNot(field *string, value string) Parameter { return Where(Key(field) + "!=" + value) }

// IsPositive narrows a list to the items whose field is above 0.
func IsPositive(field *uint64) Parameter { return Where(Key(field) + ">0") }

// Matches narrows a list to the items whose field matches a regular expression.
func Matches(field any, expression string) Parameter { return Where(Key(field) + "~" + expression) }

// SortedBy sorts a list by the field with this JSON key. A leading - reverses the order.
func SortedBy(key string) Parameter { return Parameter{"sort", key} }

// Limit cuts a list off after n items, at most MaxPage.
func Limit(n uint64) Parameter { return Parameter{"limit", strconv.FormatUint(n, 10)} }

// Only leaves out all fields of a list's items except those with these JSON keys.
func Only(keys ...string) Parameter { return Parameter{"fields", strings.Join(keys, ",")} }
