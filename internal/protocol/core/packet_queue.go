package core

// The packets that create, delete and describe addresses and queues.

func addQueuePackets(add registrar) {
	add(newPacket[CreateAddress], TypeCreateAddress)
	add(newPacket[CreateQueue], TypeCreateQueue, TypeCreateQueueV2, TypeCreateSharedQueue, TypeCreateSharedQueueV2)
	add(newPacket[DeleteQueue], TypeDeleteQueue)
	add(newPacket[QueueQuery], TypeQueueQuery)
	add(newPacket[QueueInfo], TypeQueueInfo, TypeQueueInfoV3)
	add(newPacket[AddressQuery], TypeAddressQuery)
	add(newPacket[AddressInfo], TypeAddressInfo, TypeAddressInfoV4, TypeAddressInfoV5)
}

// Routing says whether an address is a topic or a queue.
type Routing int8

// The values of Routing.
const (
	RoutingUnsaid Routing = -1
	Multicast     Routing = 0
	Anycast       Routing = 1
)

// NoLimit is the MaxConsumers of a queue that takes any number of consumers.
const NoLimit = -1

// CreateAddress creates an address without queues.
type CreateAddress struct {
	Address                 string
	Routing                 []Routing
	WantsReply, AutoCreated bool
}

func (*CreateAddress) wireType(Version) Type { return TypeCreateAddress }

func (p *CreateAddress) fields(c *coder) {
	c.name(&p.Address)
	list(c, &p.Routing, 1, func(r *Routing) { c.byte((*int8)(r)) })
	c.bool(&p.WantsReply)
	c.bool(&p.AutoCreated)
}

// CreateQueue creates a queue on an address. A subscription is a queue on a multicast address.
type CreateQueue struct {
	// Shared makes it succeed if the same queue exists. A shared queue that is not durable ends with its last consumer.
	Shared                         bool
	Address, Queue, Filter         string
	Durable, Temporary, WantsReply bool
	AutoCreated                    bool
	// Routing is RoutingUnsaid, and MaxConsumers is NoLimit, if the packet lacks them.
	Routing      Routing
	MaxConsumers int32
	// Purge asks to drop messages while the queue has no consumer.
	Purge bool
	// Unsupported lists the settings in the packet's tail that would change how the queue behaves, by their names in
	// an Artemis URL, such as "exclusive" and "last-value". It is only decoded.
	Unsupported []string
}

func (p *CreateQueue) wireType(v Version) Type {
	if p.Shared {
		return since(v, VersionArtemis, TypeCreateSharedQueueV2, TypeCreateSharedQueue)
	}
	return since(v, VersionArtemis, TypeCreateQueueV2, TypeCreateQueue)
}

func (p *CreateQueue) fields(c *coder) {
	if c.reading {
		p.Shared = c.typ == TypeCreateSharedQueue || c.typ == TypeCreateSharedQueueV2
		p.Routing, p.MaxConsumers = RoutingUnsaid, NoLimit
	}
	c.name(&p.Address)
	c.name(&p.Queue)
	c.nullableName(&p.Filter)
	c.bool(&p.Durable)
	if !p.Shared {
		c.bool(&p.Temporary)
	} else if c.typ == TypeCreateSharedQueueV2 {
		c.byte((*int8)(&p.Routing))
	}
	c.bool(&p.WantsReply)
	switch {
	case c.typ == TypeCreateQueueV2:
		c.bool(&p.AutoCreated)
		c.byte((*int8)(&p.Routing))
		c.int(&p.MaxConsumers)
		c.bool(&p.Purge)
	case c.typ == TypeCreateSharedQueueV2 && c.more():
		if c.present(true) {
			c.int(&p.MaxConsumers)
		}
		if c.present(true) {
			c.bool(&p.Purge)
		}
	default:
		return
	}
	if c.reading {
		p.Unsupported = readQueueSettings(c)
	}
}

// DeleteQueue deletes a queue with its messages. The reply is OK.
type DeleteQueue struct{ Queue string }

func (*DeleteQueue) wireType(Version) Type { return TypeDeleteQueue }
func (p *DeleteQueue) fields(c *coder)     { c.name(&p.Queue) }

// QueueQuery asks for a QueueInfo.
type QueueQuery struct{ Queue string }

func (*QueueQuery) wireType(Version) Type { return TypeQueueQuery }
func (p *QueueQuery) fields(c *coder)     { c.name(&p.Queue) }

// QueueInfo answers QueueQuery and CreateConsumer.
type QueueInfo struct {
	Exists, Durable, Temporary bool
	Consumers                  int32
	Messages                   int64
	// Filter and Address must be exactly what the client gave for a durable subscription, or the client deletes it.
	Filter, Address, Name string
	// HornetQ does not get the remaining fields.
	AutoCreateQueues, AutoCreated, Purge bool
	Routing                              Routing
	MaxConsumers                         int32
}

func (*QueueInfo) wireType(v Version) Type {
	return since(v, VersionArtemis, TypeQueueInfoV3, TypeQueueInfo)
}

func (p *QueueInfo) fields(c *coder) {
	c.bool(&p.Exists)
	c.bool(&p.Durable)
	c.bool(&p.Temporary)
	c.int(&p.Consumers)
	c.long(&p.Messages)
	c.nullableName(&p.Filter)
	c.nullableName(&p.Address)
	c.nullableName(&p.Name)
	if c.typ == TypeQueueInfoV3 {
		c.bool(&p.AutoCreateQueues)
		c.bool(&p.AutoCreated)
		c.bool(&p.Purge)
		c.byte((*int8)(&p.Routing))
		c.int(&p.MaxConsumers)
		if !c.reading && p.Exists && p.Routing == Multicast {
			c.out = appendUnmanaged(c.out)
		}
	}
}

// appendUnmanaged appends the optional end of a QueueInfo. Its last field says that the queue does not come from a
// configuration file. Without that, clients up to 2.40 throw a NullPointerException when they replace a subscription.
func appendUnmanaged(dst []byte) []byte {
	const nullSettings, present, no = 16, 0xff, 0
	return append(append(dst, make([]byte, nullSettings)...), present, no)
}

// AddressQuery asks for an AddressInfo. Artemis calls it a binding query.
type AddressQuery struct{ Address string }

func (*AddressQuery) wireType(Version) Type { return TypeAddressQuery }
func (p *AddressQuery) fields(c *coder)     { c.name(&p.Address) }

// AddressInfo answers AddressQuery.
type AddressInfo struct {
	Exists bool
	Queues []string
	// HornetQ does not get the remaining fields.
	AutoCreateQueues, AutoCreateAddresses, Purge bool
	MaxConsumers                                 int32
	// Multicast and Anycast are sent from version 135.
	Multicast, Anycast bool
}

func (*AddressInfo) wireType(v Version) Type {
	older := since(v, VersionArtemis, TypeAddressInfoV4, TypeAddressInfo)
	return since(v, VersionAddressRouting, TypeAddressInfoV5, older)
}

func (p *AddressInfo) fields(c *coder) {
	c.bool(&p.Exists)
	list(c, &p.Queues, 4, c.name)
	if c.typ == TypeAddressInfo {
		return
	}
	c.bool(&p.AutoCreateQueues)
	c.bool(&p.AutoCreateAddresses)
	c.bool(&p.Purge)
	c.int(&p.MaxConsumers)
	skipQueueDefaults(c)
	if c.typ == TypeAddressInfoV5 {
		c.bool(&p.Multicast)
		c.bool(&p.Anycast)
	}
}
