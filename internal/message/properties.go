package message

// Properties is the immutable part of a message that names it (3.2.4). Empty strings and symbols are absent.
type Properties struct {
	// MessageID and CorrelationID are nil or a uint64, a UUID, a []byte or a string: exactly what was sent.
	MessageID, CorrelationID any
	// UserID is who is responsible; it aliases the decoded bytes. Nil is absent.
	UserID []byte
	// To is the address that the message is for, Subject what it is about, ReplyTo where answers go.
	To, Subject, ReplyTo string
	// ContentType and ContentEncoding are as in MIME.
	ContentType, ContentEncoding Symbol
	// AbsoluteExpiryTime and CreationTime are milliseconds since 1970.
	AbsoluteExpiryTime, CreationTime Opt[Timestamp]
	// GroupID, GroupSequence and ReplyToGroupID order messages of a group.
	GroupID        string
	GroupSequence  Opt[uint32]
	ReplyToGroupID string
}

// AppendProperties appends the properties section. A message-id of another type than the four panics, as AppendValue does.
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

// messageID is one of the four types of message-id (3.2.11 to 3.2.14); nil if absent.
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

// propertiesTypes are the types of the fields; 0 stands for a message-id's four. Read only.
var propertiesTypes = [propertiesFields]Type{
	0, TypeBinary, TypeString, TypeString, TypeString, 0, TypeSymbol, TypeSymbol, TypeTimestamp, TypeTimestamp,
	TypeString, TypeUint, TypeString,
}

// propertiesNames name the fields in errors. Read only.
var propertiesNames = [propertiesFields]string{
	"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type", "content-encoding",
	"absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id",
}

// checkProperties is Properties.decode without building anything.
func (r *Reader) checkProperties() {
	l := r.OpenList("properties", propertiesFields)
	for i, want := range propertiesTypes {
		c, ok := r.next(&l)
		if !ok {
			continue
		}
		got := typeOfCode[c] // 0 as well: of what is described or undefined
		if want == 0 && !isMessageID(got) || want != 0 && got != want {
			r.Mistyped(&l, propertiesNames[i])
			break
		}
		r.skipOf(c)
	}
	r.CloseList(&l)
}
