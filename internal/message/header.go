package message

// Header is the header section (AMQP 1.0 3.2.1), which a broker rewrites for each delivery. Use NewHeader to
// get the default priority.
type Header struct {
	// Durable is set if the sender wants the message to survive a restart.
	Durable bool
	// Priority is 4 by default.
	Priority uint8
	// ExplicitDefault is set if the header states the default priority instead of leaving the field out.
	ExplicitDefault bool
	// TTL is in milliseconds.
	TTL Opt[uint32]
	// FirstAcquirer is set if the message cannot have been delivered to any other consumer (C8).
	FirstAcquirer bool
	// DeliveryCount is the number of failed attempts before this one.
	DeliveryCount uint32
}

// DefaultPriority is the priority of a message that specifies none.
const DefaultPriority uint8 = 4

// NewHeader returns a Header with the defaults of the specification.
func NewHeader() Header { return Header{Priority: DefaultPriority} }

// AppendHeader appends the header section.
func AppendHeader(dst []byte, x *Header) []byte {
	w := NewListWriter(dst, SectionHeader)
	w.BoolOr(x.Durable, false)
	w.OptUbyte(Opt[uint8]{V: x.Priority, Set: x.Priority != DefaultPriority || x.ExplicitDefault})
	w.OptUint(x.TTL)
	w.BoolOr(x.FirstAcquirer, false)
	w.UintOr(x.DeliveryCount, 0)
	return w.Close()
}

func (x *Header) decode(r *Reader) {
	l := r.OpenList("header", 5)
	x.Durable = r.BoolOr(&l, "durable", false)
	priority := r.OptUbyte(&l, "priority", 255)
	x.Priority, x.ExplicitDefault = priority.Or(DefaultPriority), priority == Some(DefaultPriority)
	x.TTL = r.OptUint(&l, "ttl")
	x.FirstAcquirer = r.BoolOr(&l, "first-acquirer", false)
	x.DeliveryCount = r.UintOr(&l, "delivery-count", 0)
	r.CloseList(&l)
}

// DecodeHeader decodes a header section, such as Sections.Header. An empty section is the default header.
func DecodeHeader(section []byte) (Header, error) {
	x := NewHeader()
	if len(section) == 0 {
		return x, nil
	}
	r := newReader(section, Limits{})
	r.section(SectionHeader)
	x.decode(&r)
	return x, r.Finish()
}
