package command

import (
	"slices"

	"github.com/oncemq/oncemq/internal/varint"
)

// Route copies or moves the messages that are sent to the address From into the address To.
type Route struct {
	Name, From, To string
	// Selector is the text of a JMS selector. If it is empty, the route takes every message.
	Selector string
	// Copy leaves the message in From too.
	Copy bool
	// Owner is the user whose permissions the route depends on. It is empty for a route of the cluster.
	Owner string
}

// MaxRoutes limits the routes of a cluster.
const MaxRoutes = 1000

// RouteSourcePerms are the permissions that a route's owner needs on its source. Reading is not enough, because a
// full target stops the source's senders.
const RouteSourcePerms = PermConsume | PermManage

// Lacks returns the permissions that the route needs on each end, and that its owner's permit does not give.
func (r *Route) Lacks(owner *Permit) (atSource, atTarget Permission) {
	missing := func(needed Permission, address string) Permission {
		if owner.Allows(needed, address) {
			return 0
		}
		return needed
	}
	return missing(PermConsume, r.From) | missing(PermManage, r.From), missing(PermSend, r.To)
}

// DescribeLacks turns the results of Lacks into phrases such as "send on archive".
func (r *Route) DescribeLacks(atSource, atTarget Permission) (all []string) {
	for _, name := range atSource.Names() {
		all = append(all, name+" on "+r.From)
	}
	for _, name := range atTarget.Names() {
		all = append(all, name+" on "+r.To)
	}
	return all
}

// RoutePut creates or replaces a route. EffectQueue answers it, with Existed if it replaced one.
type RoutePut struct {
	Request uint64
	Route   Route
	// Filter is the encoded form of Route.Selector. It shares memory with the record.
	Filter []byte
	// OnlyNew refuses to replace a route.
	OnlyNew bool
	// By is the user that asks. It is empty if that user may manage the cluster.
	By string
	// Replaces names another route, which is removed in the same step if it exists. It needs feature level 6.
	Replaces string
	Expects  Fingerprint
}

// KindRoutePut is the kind of RoutePut.
const KindRoutePut Kind = 64

func init() { register[RoutePut]() }

// Header implements Command.
func (c *RoutePut) Header() Header {
	return Header{Kind: KindRoutePut, Level: Level5, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *RoutePut) level() uint32 {
	if c.Replaces != "" {
		return max(Level6, guardLevel(c.Expects))
	}
	return guardLevel(c.Expects)
}

func (c *RoutePut) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = AppendRoute(dst, &c.Route)
	dst = appendBytes(dst, c.Filter)
	dst = appendBool(dst, c.OnlyNew)
	dst = appendString(dst, c.By)
	if c.level() >= Level6 {
		dst = appendGuard(appendString(dst, c.Replaces), c.Expects)
	}
	return dst
}

func (c *RoutePut) decode(r *reader) {
	c.Request = r.Uint()
	c.Route = ReadRoute(&r.Reader)
	c.Filter = r.Bytes()
	c.OnlyNew = r.bool()
	c.By = r.Text()
	c.Replaces, c.Expects = "", 0
	if r.more() {
		c.Replaces, c.Expects = r.Text(), readGuard[Fingerprint](r)
		r.needed(c.level() >= Level6)
	}
}

// RouteDelete removes a route. EffectQueue answers it.
type RouteDelete struct {
	Request uint64
	Name    string
	// By is as in RoutePut.
	By string
}

// KindRouteDelete is the kind of RouteDelete.
const KindRouteDelete Kind = 65

func init() { register[RouteDelete]() }

// Header implements Command.
func (c *RouteDelete) Header() Header {
	return Header{Kind: KindRouteDelete, Level: Level5, From: FromNode, Request: &c.Request, Answer: EffectQueue}
}

func (c *RouteDelete) append(dst []byte) []byte {
	dst = appendUint(dst, c.Request)
	dst = appendString(dst, c.Name)
	return appendString(dst, c.By)
}

func (c *RouteDelete) decode(r *reader) {
	*c = RouteDelete{Request: r.Uint(), Name: r.Text(), By: r.Text()}
}

// AppendRoute appends the encoding of a route, which the log and the stored state share.
func AppendRoute(dst []byte, r *Route) []byte {
	for _, text := range [...]string{r.Name, r.From, r.To, r.Selector, r.Owner} {
		dst = appendString(dst, text)
	}
	return appendBool(dst, r.Copy)
}

// ReadRoute reads what AppendRoute wrote. An error stays in v.
func ReadRoute(v *varint.Reader) Route {
	return Route{
		Name: v.Text(), From: v.Text(), To: v.Text(), Selector: v.Text(), Owner: v.Text(), Copy: v.UintUpTo(1) == 1,
	}
}

// RouteCycle returns the addresses of a shortest cycle that r would close, from r.From back to it, or nil if there is
// none. It ignores selectors, and any of others that has the name of r.
func RouteCycle(others []Route, r Route) []string {
	sources := map[string][]string{}
	for _, other := range others {
		if other.Name != r.Name {
			sources[other.To] = append(sources[other.To], other.From)
		}
	}
	// The search runs backwards from r.From, so next leads there from every address found.
	next := map[string]string{r.From: r.To}
	found := []string{r.From}
	for i := 0; i < len(found); i++ {
		for _, source := range sources[found[i]] {
			if _, seen := next[source]; !seen {
				next[source] = found[i]
				found = append(found, source)
			}
		}
	}
	if !slices.Contains(found, r.To) {
		return nil
	}
	cycle := []string{r.From}
	for at := r.To; at != r.From; at = next[at] {
		cycle = append(cycle, at)
	}
	return append(cycle, r.From)
}
