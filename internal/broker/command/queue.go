package command

// QueueCreate creates a queue or topic, unless it exists already. Conn is 0 for a request from the admin API.
// EffectQueue answers it, with Existed and MadePermanent.
type QueueCreate struct {
	Conn    ConnID
	Request uint64
	Name    string
	Routing Routing
	// User is the caller of the admin API, whose quota the address counts against. It needs feature level 3.
	User string
	// Disposal applies if a connection creates a queue. A request from the admin API removes that of an existing one.
	Disposal Disposal
}

// KindQueueCreate is the kind of QueueCreate.
const KindQueueCreate Kind = 19

func init() { register[QueueCreate]() }

// Header implements Command.
func (c *QueueCreate) Header() Header {
	return Header{
		Kind: KindQueueCreate, Level: Level1, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectQueue,
	}
}

func (c *QueueCreate) level() uint32 { return max(level3If(c.User != ""), c.Disposal.level()) }

func (c *QueueCreate) extended() bool { return c.User != "" || !c.Disposal.IsZero() }

func (c *QueueCreate) append(dst []byte) []byte {
	dst = append(appendQueue(dst, c.Conn, c.Request, c.Name), byte(c.Routing))
	if c.extended() {
		dst = c.Disposal.append(appendString(dst, c.User))
	}
	return dst
}

func (c *QueueCreate) decode(r *reader) {
	*c = QueueCreate{}
	c.Conn, c.Request, c.Name = r.queue()
	c.Routing = r.routing()
	if r.more() {
		c.User = r.Text()
		c.Disposal = r.disposal()
		r.needed(c.extended())
	}
}

// QueueDelete deletes a queue with all its messages, and closes its links with amqp:resource-deleted. A large
// queue is deleted in steps by a background job [4.2]. EffectQueue answers it once the queue is no longer
// visible to any client.
type QueueDelete struct {
	Conn    ConnID
	Request uint64
	Name    string
	Allowed Allowance
}

// KindQueueDelete is the kind of QueueDelete.
const KindQueueDelete Kind = 20

func init() { register[QueueDelete]() }

// Header implements Command.
func (c *QueueDelete) Header() Header {
	return Header{
		Kind: KindQueueDelete, Level: Level1, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectQueue,
	}
}

func (c *QueueDelete) level() uint32 { return guardLevel(c.Allowed.Below) }

func (c *QueueDelete) append(dst []byte) []byte {
	return c.Allowed.append(appendQueue(dst, c.Conn, c.Request, c.Name))
}

func (c *QueueDelete) decode(r *reader) {
	c.Conn, c.Request, c.Name = r.queue()
	c.Allowed = r.allowance()
}

// QueuePurge removes the messages that are in the queue now, except those in flight. EffectQueue answers it
// once the background job has finished, with Removed.
type QueuePurge struct {
	Conn    ConnID
	Request uint64
	Name    string
	Allowed Allowance
}

// KindQueuePurge is the kind of QueuePurge.
const KindQueuePurge Kind = 21

func init() { register[QueuePurge]() }

// Header implements Command.
func (c *QueuePurge) Header() Header {
	return Header{
		Kind: KindQueuePurge, Level: Level1, From: FromConnOrNode, Conn: c.Conn,
		Request: &c.Request, Answer: EffectQueue,
	}
}

func (c *QueuePurge) level() uint32 { return guardLevel(c.Allowed.Below) }

func (c *QueuePurge) append(dst []byte) []byte {
	return c.Allowed.append(appendQueue(dst, c.Conn, c.Request, c.Name))
}

func (c *QueuePurge) decode(r *reader) {
	c.Conn, c.Request, c.Name = r.queue()
	c.Allowed = r.allowance()
}

func appendQueue(dst []byte, conn ConnID, request uint64, name string) []byte {
	dst = appendUint(dst, uint64(conn))
	dst = appendUint(dst, request)
	return appendString(dst, name)
}

func (r *reader) queue() (ConnID, uint64, string) {
	return ConnID(r.Uint()), r.Uint(), r.Text()
}
