package gateway

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
)

// XID is X/Open's identifier of a transaction branch.
type XID struct {
	Format int32
	// Global names the transaction, and Branch the branch within it. Each has at most 64 bytes.
	Global, Branch []byte
}

const (
	maxXIDPart = 64
	// maxHexPart is the longest part that is written in hex. Two longer ones would exceed command.MaxXID.
	maxHexPart = 58

	hexPrefix    = "0x"
	base64Prefix = "b64="
)

// String returns the name under which the state keeps the branch and operators see it: xa:FORMAT:GLOBAL:BRANCH. The
// name is stored, so its spelling can never change.
func (x XID) String() string {
	return fmt.Sprintf("%s%d:%s:%s", command.XAPrefix, x.Format, spellPart(x.Global), spellPart(x.Branch))
}

func spellPart(part []byte) string {
	special := func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && !strings.ContainsRune("._-", r)
	}
	switch text := string(part); {
	case !strings.ContainsFunc(text, special) && !strings.HasPrefix(text, hexPrefix):
		return text
	case len(part) <= maxHexPart:
		return hexPrefix + hex.EncodeToString(part)
	}
	return base64Prefix + base64.RawURLEncoding.EncodeToString(part)
}

// parseXID is the inverse of XID.String. It returns false for the name of any other prepared transaction.
func parseXID(name string) (x XID, ok bool) {
	fields := strings.Split(name, ":")
	if len(fields) != 4 {
		return x, false
	}
	// A field that is not well formed is spelled differently afterwards, so the last comparison covers all errors.
	format, _ := strconv.ParseInt(fields[1], 10, 32)
	x = XID{Format: int32(format), Global: parsePart(fields[2]), Branch: parsePart(fields[3])}
	return x, x.check() == nil && x.String() == name
}

func parsePart(text string) (part []byte) {
	if digits, ok := strings.CutPrefix(text, hexPrefix); ok {
		part, _ = hex.DecodeString(digits)
	} else if digits, ok := strings.CutPrefix(text, base64Prefix); ok {
		part, _ = base64.RawURLEncoding.DecodeString(digits)
	} else {
		part = []byte(text)
	}
	return part
}

func (x XID) check() *XAError {
	if len(x.Global) > maxXIDPart || len(x.Branch) > maxXIDPart {
		return &XAError{XAInvalid, fmt.Sprintf("the global ID and the branch qualifier of an xid may have %d bytes each",
			maxXIDPart)}
	}
	return nil
}
