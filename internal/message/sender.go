package message

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// senderDepth is above the nesting of any valid message, so that no entry can hide the ones after it.
const senderDepth = 64

// NamesOtherSender reports whether h has a user-id other than user, or anything else that WithSender leaves out.
func (h *Head) NamesOtherSender(user string) bool {
	if claimed := h.UserID(); len(claimed) > 0 && string(claimed) != user {
		return true
	}
	return hasSenderClaim(h.MessageAnnotations, SectionMessageAnnotations) ||
		hasSenderClaim(h.ApplicationProperties, SectionApplicationProperties)
}

// hasSenderClaim runs for nearly every send, so it decodes only a section that has part of such a name.
func hasSenderClaim(section []byte, code byte) bool {
	mayHave := bytes.Contains(section, []byte("JMSXUserID")) || bytes.Contains(section, []byte("VALIDATED_USER"))
	return mayHave && !bytes.Equal(withoutSenderClaims(section, code), section)
}

// WithSender returns the sections of h in a new slice, with user as the user-id, or with none if user is empty. It
// leaves out the application properties and annotations that a client could take for the sender. The result is stored
// and hashed, so it must never change.
func (h *Head) WithSender(user string) []byte {
	return slices.Concat(h.Header, h.DeliveryAnnotations,
		withoutSenderClaims(h.MessageAnnotations, SectionMessageAnnotations), withUserID(h.Properties, user),
		withoutSenderClaims(h.ApplicationProperties, SectionApplicationProperties))
}

func withUserID(properties []byte, user string) []byte {
	if properties == nil && user == "" {
		return nil
	}
	rest, count := elements(SectionValue(properties), CodeList8)
	fields := []byte{CodeNull}
	if messageID := rest.NextEncoded(); messageID != nil {
		fields = slices.Clone(messageID)
	}
	rest.NextEncoded() // the claimed user-id
	if user == "" {
		fields = append(fields, CodeNull)
	} else {
		fields = binary.BigEndian.AppendUint32(append(fields, CodeBinary32), uint32(len(user)))
		fields = append(fields, user...)
	}
	fields = append(fields, rest.left...)
	return appendCompound32([]byte{CodeDescribed, CodeUlong8, SectionProperties}, CodeList32, fields, int(max(count, 2)))
}

func withoutSenderClaims(section []byte, code byte) []byte {
	var kept []byte
	count := 0
	entries := SectionValue(section).UncheckedEntries().left
	for rest := entries; ; {
		keySize := valueSize(rest, senderDepth)
		size := keySize + valueSize(rest[keySize:], senderDepth)
		if size == keySize {
			break
		}
		switch string(Encoded(rest[:keySize]).Name()) {
		case "JMSXUserID", "_AMQ_VALIDATED_USER", "_HQ_VALIDATED_USER":
		default:
			kept = append(kept, rest[:size]...)
			count += 2
		}
		rest = rest[size:]
	}
	if len(kept) == len(entries) {
		return section
	}
	return appendCompound32([]byte{CodeDescribed, CodeUlong8, code}, CodeMap32, kept, count)
}
