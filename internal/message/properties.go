package message

// Properties is the properties section (AMQP 1.0 3.2.4), which identifies a message and never changes in
// transit. An empty string or symbol means that the field is absent.
type Properties struct {
	// MessageID and CorrelationID keep the type that was sent: uint64, UUID, []byte or string. They are nil if
	// absent.
	MessageID, CorrelationID any
	// UserID identifies the user who produced the message. It aliases the decoded bytes, and is nil if absent.
	UserID []byte
	// To is the destination address, Subject summarizes the content, and ReplyTo is the address for replies.
	To, Subject, ReplyTo string
	// ContentType and ContentEncoding are as in MIME.
	ContentType, ContentEncoding Symbol
	// AbsoluteExpiryTime and CreationTime are milliseconds since 1970.
	AbsoluteExpiryTime, CreationTime Opt[Timestamp]
	// GroupID names the message's group, and GroupSequence is its position in it. ReplyToGroupID is the group
	// for replies.
	GroupID        string
	GroupSequence  Opt[uint32]
	ReplyToGroupID string
}

// AppendProperties appends the properties section. Like AppendValue, it panics if an ID has no AMQP type.
func AppendProperties(dst []byte, x *Properties) []byte {
	w := NewListWriter(dst, SectionProperties)
	w.Any(x.MessageID)
	w.Bin(x.UserID)
	w.Str(x.To)
	w.Str(x.Subject)
	w.Str(x.ReplyTo)
	w.Any(x.CorrelationID)
	w.SymOr(x.ContentType, "")
	w.SymOr(x.ContentEncoding, "")
	w.OptTimestamp(x.AbsoluteExpiryTime)
	w.OptTimestamp(x.CreationTime)
	w.Str(x.GroupID)
	w.OptUint(x.GroupSequence)
	w.Str(x.ReplyToGroupID)
	return w.Close()
}

func (x *Properties) decode(r *Reader) {
	l := r.OpenList("properties", propertiesFields)
	x.MessageID = r.messageID(&l, "message-id")
	x.UserID = r.Bin(&l, "user-id")
	x.To = r.Str(&l, "to")
	x.Subject = r.Str(&l, "subject")
	x.ReplyTo = r.Str(&l, "reply-to")
	x.CorrelationID = r.messageID(&l, "correlation-id")
	x.ContentType = r.Sym(&l, "content-type")
	x.ContentEncoding = r.Sym(&l, "content-encoding")
	x.AbsoluteExpiryTime = r.OptTimestamp(&l, "absolute-expiry-time")
	x.CreationTime = r.OptTimestamp(&l, "creation-time")
	x.GroupID = r.Str(&l, "group-id")
	x.GroupSequence = r.OptUint(&l, "group-sequence")
	x.ReplyToGroupID = r.Str(&l, "reply-to-group-id")
	r.CloseList(&l)
}

// DecodeProperties decodes a properties section, such as Sections.Properties. An empty section gives empty Properties.
func DecodeProperties(section []byte, lim Limits) (Properties, error) {
	var x Properties
	if len(section) == 0 {
		return x, nil
	}
	r := newReader(section, lim)
	r.section(SectionProperties)
	x.decode(&r)
	return x, r.Finish()
}

// messageID reads a field that has one of the four message-id types (AMQP 1.0 3.2.11 to 3.2.14), or returns nil
// if the field is absent.
func (r *Reader) messageID(l *ListReader, field string) any {
	c, ok := r.next(l)
	if !ok {
		return nil
	}
	if !isMessageID(typeOfCode[c]) {
		r.Mistyped(l, field)
		return nil
	}
	return r.valueOf(c)
}

func isMessageID(t Type) bool {
	return t == TypeUlong || t == TypeUUID || t == TypeBinary || t == TypeString
}

const propertiesFields = 13

// propertiesTypes lists the type of each field, with 0 for any of the four message-id types. It must not be
// modified.
var propertiesTypes = [propertiesFields]Type{
	0, TypeBinary, TypeString, TypeString, TypeString, 0, TypeSymbol, TypeSymbol, TypeTimestamp, TypeTimestamp,
	TypeString, TypeUint, TypeString,
}

// propertiesNames lists the field names for error messages. It must not be modified.
var propertiesNames = [propertiesFields]string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
	"absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id",
}

// checkProperties validates the same as Properties.decode, but builds no values.
func (r *Reader) checkProperties() {
	l := r.OpenList("properties", propertiesFields)
	for i, want := range propertiesTypes {
		c, ok := r.next(&l)
		if !ok {
			continue
		}
		got := typeOfCode[c] // 0 for a described value or an undefined constructor
		mistyped := (want == 0 && !isMessageID(got)) || (want != 0 && got != want)
		if mistyped {
			r.Mistyped(&l, propertiesNames[i])
			break
		}
		r.skipOf(c)
	}
	r.CloseList(&l)
}
