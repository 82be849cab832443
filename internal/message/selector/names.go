package selector

import (
	"encoding/hex"
	"strings"
)

// field identifies the source of a name's value. The numbers are stored in the parsed form.
type field byte

// A header field's number is its position in the header plus 1. A properties field's number is its position
// plus 16.
const (
	fieldDurable       field = 1
	fieldPriority      field = 2
	fieldTTL           field = 3
	fieldFirstAcquirer field = 4
	fieldDeliveryCount field = 5

	fieldMessageID       field = 16
	fieldUserID          field = 17
	fieldTo              field = 18
	fieldSubject         field = 19
	fieldReplyTo         field = 20
	fieldCorrelationID   field = 21
	fieldContentType     field = 22
	fieldContentEncoding field = 23
	fieldExpiry          field = 24
	fieldCreationTime    field = 25
	fieldGroupID         field = 26
	fieldGroupSequence   field = 27
	fieldReplyToGroupID  field = 28

	// JMS presents these fields differently from AMQP.
	fieldJMSDeliveryMode  field = 32
	fieldJMSDeliveryCount field = 33
	fieldJMSRedelivered   field = 34
	fieldJMSMessageID     field = 35
	fieldJMSCorrelationID field = 36

	// These fields are maps, so the name also has a key.
	fieldApplication field = 64
	fieldAnnotation  field = 65
)

// valid reports whether this version knows the field.
func (f field) valid() bool {
	return (f >= fieldDurable && f <= fieldDeliveryCount) || (f >= fieldMessageID && f <= fieldReplyToGroupID) ||
		(f >= fieldJMSDeliveryMode && f <= fieldJMSCorrelationID) || f.keyed()
}

// keyed reports whether a name of this field has a key.
func (f field) keyed() bool { return f == fieldApplication || f == fieldAnnotation }

// name is a resolved identifier of a selector.
type name struct {
	field field
	key   string
}

// fixedNames lists the identifiers that have a special meaning. A selector can spell a section's field with
// underscores, or with hyphens if it quotes the name.
var fixedNames = map[string]name{
	"JMSDeliveryMode":   {field: fieldJMSDeliveryMode},
	"JMSPriority":       {field: fieldPriority},
	"JMSMessageID":      {field: fieldJMSMessageID},
	"JMSTimestamp":      {field: fieldCreationTime},
	"JMSCorrelationID":  {field: fieldJMSCorrelationID},
	"JMSType":           {field: fieldSubject},
	"JMSDestination":    {field: fieldTo},
	"JMSReplyTo":        {field: fieldReplyTo},
	"JMSExpiration":     {field: fieldExpiry},
	"JMSDeliveryTime":   {field: fieldAnnotation, key: "x-opt-delivery-time"},
	"JMSRedelivered":    {field: fieldJMSRedelivered},
	"JMSXGroupID":       {field: fieldGroupID},
	"JMSXGroupSeq":      {field: fieldGroupSequence},
	"JMSXUserID":        {field: fieldUserID},
	"JMSXDeliveryCount": {field: fieldJMSDeliveryCount},

	"header.durable":        {field: fieldDurable},
	"header.priority":       {field: fieldPriority},
	"header.ttl":            {field: fieldTTL},
	"header.first-acquirer": {field: fieldFirstAcquirer},
	"header.delivery-count": {field: fieldDeliveryCount},

	"properties.message-id":           {field: fieldMessageID},
	"properties.user-id":              {field: fieldUserID},
	"properties.to":                   {field: fieldTo},
	"properties.subject":              {field: fieldSubject},
	"properties.reply-to":             {field: fieldReplyTo},
	"properties.correlation-id":       {field: fieldCorrelationID},
	"properties.content-type":         {field: fieldContentType},
	"properties.content-encoding":     {field: fieldContentEncoding},
	"properties.absolute-expiry-time": {field: fieldExpiry},
	"properties.creation-time":        {field: fieldCreationTime},
	"properties.group-id":             {field: fieldGroupID},
	"properties.group-sequence":       {field: fieldGroupSequence},
	"properties.reply-to-group-id":    {field: fieldReplyToGroupID},
}

// resolve finds the source of an identifier's value. It reports false if the identifier names the header or the
// properties, and that section has no such field.
func resolve(text string) (n name, ok bool) {
	if n, ok := fixedNames[text]; ok {
		return n, true
	}
	prefix, rest, found := strings.Cut(text, ".")
	if !found || rest == "" {
		return name{field: fieldApplication, key: text}, true
	}
	switch prefix {
	case "header", "properties":
		n, ok := fixedNames[prefix+"."+strings.ReplaceAll(rest, "_", "-")]
		return n, ok
	case "application_properties", "application-properties":
		return name{field: fieldApplication, key: rest}, true
	case "message_annotations", "message-annotations", "m":
		return name{field: fieldAnnotation, key: rest}, true
	}
	return name{field: fieldApplication, key: text}, true
}

// bareID converts a message ID or correlation ID from its JMS spelling (AMQP JMS Mapping, 3.2.1.1) to the text
// that selectors see for the AMQP value. JMS clients add a type prefix to an ID that is not a string or lacks
// "ID:", and applications copy that spelling into selectors.
func bareID(text string) string {
	rest, ok := strings.CutPrefix(text, "ID:AMQP_")
	if !ok {
		return text
	}
	kind, id, ok := strings.Cut(rest, ":")
	if !ok {
		return text
	}
	switch kind {
	case "NO_PREFIX", "STRING", "ULONG":
		return id
	case "UUID":
		return lower(id)
	case "BINARY":
		if b, err := hex.DecodeString(id); err == nil {
			return string(b)
		}
	}
	return text
}

// lower converts the ASCII letters of s to lower case.
func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c - 'A' + 'a'
		}
	}
	return string(b)
}
