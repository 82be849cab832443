package command

// CatalogCommand is a client's request about a name: its client ID, an address or a subscription. These commands serve
// protocols that manage names apart from producers and consumers. They need feature level 3, and EffectCatalog answers
// them.
type CatalogCommand interface {
	Command
	// From returns the fields that route the answer.
	From() *Requester
}

// Requester identifies the connection that makes a request, and holds the number that the answer repeats.
type Requester struct {
	Conn    ConnID
	Request uint64
}

// From implements CatalogCommand.
func (a *Requester) From() *Requester { return a }

func (a *Requester) appendRequester(dst []byte) []byte {
	return appendUint(appendUint(dst, uint64(a.Conn)), a.Request)
}

func (r *reader) requester() Requester { return Requester{ConnID(r.Uint()), r.Uint()} }

// ClientIDClaim gives an open connection a client ID, which replaces its container ID in the identity of subscriptions.
// An empty ID gives the claim up. It is refused if another connection of the user has claimed the ID, unless both
// claims are Shared, or has opened as the ID's sole connection.
type ClientIDClaim struct {
	Requester
	ID     string
	Shared bool
}

// KindClientIDClaim is the kind of ClientIDClaim.
const KindClientIDClaim Kind = 49

func init() { register[ClientIDClaim]() }

// Header implements Command.
func (c *ClientIDClaim) Header() Header {
	return Header{
		Kind: KindClientIDClaim, Level: Level3, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectCatalog,
	}
}

func (c *ClientIDClaim) append(dst []byte) []byte {
	return appendBool(appendString(c.appendRequester(dst), c.ID), c.Shared)
}

func (c *ClientIDClaim) decode(r *reader) { *c = ClientIDClaim{r.requester(), r.Text(), r.bool()} }

// TemporaryCreate creates a temporary queue or topic under a name from TemporaryAddress. It belongs to the client
// process, and waits for that to reconnect if the connection is lost. Existed is set if the connection has it already.
type TemporaryCreate struct {
	Requester
	Address string
}

// KindTemporaryCreate is the kind of TemporaryCreate.
const KindTemporaryCreate Kind = 50

func init() { register[TemporaryCreate]() }

// Header implements Command.
func (c *TemporaryCreate) Header() Header {
	return Header{
		Kind: KindTemporaryCreate, Level: Level3, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectCatalog,
	}
}

func (c *TemporaryCreate) append(dst []byte) []byte {
	return appendString(c.appendRequester(dst), c.Address)
}

func (c *TemporaryCreate) decode(r *reader) { *c = TemporaryCreate{r.requester(), r.Text()} }

// AddressDelete deletes a queue or topic that has no consumers. A temporary one must be the connection's own.
type AddressDelete struct {
	Requester
	Address string
	Routing Routing
}

// KindAddressDelete is the kind of AddressDelete.
const KindAddressDelete Kind = 51

func init() { register[AddressDelete]() }

// Header implements Command.
func (c *AddressDelete) Header() Header {
	return Header{
		Kind: KindAddressDelete, Level: Level3, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectCatalog,
	}
}

func (c *AddressDelete) append(dst []byte) []byte {
	return append(appendString(c.appendRequester(dst), c.Address), byte(c.Routing))
}

func (c *AddressDelete) decode(r *reader) { *c = AddressDelete{r.requester(), r.Text(), r.routing()} }

// AddressQuery describes the address with the given name, or else the temporary address that a client has given
// that name. It changes nothing. The answer's Detail is *AddressInfo.
type AddressQuery struct {
	Requester
	Name string
}

// KindAddressQuery is the kind of AddressQuery.
const KindAddressQuery Kind = 52

func init() { register[AddressQuery]() }

// Header implements Command.
func (c *AddressQuery) Header() Header {
	return Header{
		Kind: KindAddressQuery, Level: Level3, From: FromConn, Conn: c.Conn,
		Request: &c.Request, Answer: EffectCatalog,
	}
}

func (c *AddressQuery) append(dst []byte) []byte { return appendString(c.appendRequester(dst), c.Name) }
func (c *AddressQuery) decode(r *reader)         { *c = AddressQuery{r.requester(), r.Text()} }

// MaxListedSubscriptions limits AddressInfo.Subscriptions.
const MaxListedSubscriptions = 256

// AddressInfo answers an AddressQuery.
type AddressInfo struct {
	Exists bool
	// Address is the name under which it is stored.
	Address   string
	Routing   Routing
	Temporary bool
	// Own means that it is a temporary address of the requesting connection.
	Own bool
	// Creatable means that it is missing, and that its name and policy allow a client to create it.
	Creatable bool
	// AutoCreates means that it exists, and that its policy has auto-create.
	AutoCreates bool
	// MayCreate means that the user has the permission to create it. The gateway sets it.
	MayCreate bool
	// Hidden means that the user has no permission on the name. The gateway sets it, and clears all other fields.
	Hidden bool
	// The gateway clears Consumers and Messages for a user who may not know them.
	Consumers int
	Messages  uint64
	// Subscriptions lists the user's oldest named subscriptions of a topic.
	Subscriptions []SubscriptionName
}
