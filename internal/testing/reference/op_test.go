package reference

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/broker/command"
	msgcodec "github.com/oncemq/oncemq/internal/message"
)

const defaultPriority = int(msgcodec.DefaultPriority)

type opKind string

const (
	opSend             opKind = "send"
	opAttach           opKind = "attach"
	opCredit           opKind = "credit"
	opDetach           opKind = "detach"
	opAccept           opKind = "accept"
	opRelease          opKind = "release"
	opFail             opKind = "fail"
	opReject           opKind = "reject"
	opEnlist           opKind = "accept in transaction"
	opTxSend           opKind = "send in transaction"
	opCommit           opKind = "commit"
	opRollback         opKind = "rollback"
	opPrepare          opKind = "prepare"
	opCommitPrepared   opKind = "commit prepared"
	opRollbackPrepared opKind = "rollback prepared"
	opMove             opKind = "move"
	opCopy             opKind = "copy"
	opRemove           opKind = "remove"
	opPurge            opKind = "purge"
	opPause            opKind = "pause"
	opResume           opKind = "resume"
	opDelete           opKind = "delete"
	opCreate           opKind = "create"
	opClearIDs         opKind = "clear duplicate IDs"
	opPolicy           opKind = "policy"
	opRoute            opKind = "route"
	opRemoveRoute      opKind = "remove route"
	opWait             opKind = "wait"
	opFinalize         opKind = "cluster finalize"
	opReload           opKind = "restart"
)

// op is one operation of a history. It refers to nothing that earlier ones returned, so any of them can be left out.
type op struct {
	kind     opKind
	name, to string // an address, a subscription or a pattern; and the destination of a move
	slot, tx int    // of the consumer, and of the transaction
	n        int    // credit, milliseconds, the index of a delivery, or a bit for each message of a queue
	color    int    // the selector of a consumer or subscription
	relayed  bool
	message  *message
	settings settings
	route    route // for the slot n
	// first, if it is set, is applied just before this one in the same log entry.
	first *op
	aimed bool
}

func (o *op) String() string {
	if alone := *o; o.first != nil {
		alone.first = nil
		return fmt.Sprintf("%s; in the same entry, %s", o.first, &alone)
	}
	switch o.kind {
	case opSend:
		return fmt.Sprintf("send to %s: %s", o.name, o.message)
	case opTxSend:
		return fmt.Sprintf("tx%d: send to %s (relayed: %v): %s", o.tx, o.name, o.relayed, o.message)
	case opAttach:
		return fmt.Sprintf("c%d: attach to %s, credit %d", o.slot, o.name, o.n) + optional(", selector color", o.color)
	case opCredit:
		return fmt.Sprintf("c%d: credit %d", o.slot, o.n)
	case opDetach:
		return fmt.Sprintf("c%d: detach", o.slot)
	case opAccept, opRelease, opFail, opReject:
		return fmt.Sprintf("c%d: %s delivery [%d]", o.slot, o.kind, o.n)
	case opEnlist:
		return fmt.Sprintf("c%d: accept delivery [%d] in tx%d", o.slot, o.n, o.tx)
	case opCommit, opRollback, opPrepare, opCommitPrepared, opRollbackPrepared:
		return fmt.Sprintf("tx%d: %s", o.tx, o.kind)
	case opMove, opCopy, opRemove:
		return fmt.Sprintf("%s from %s, messages %b (lowest bit first)", o.kind, o.name, o.n) + optional(", to", o.to)
	case opRoute, opRemoveRoute:
		return fmt.Sprintf("%s %d %+v", o.kind, o.n, o.route)
	case opReplay:
		return fmt.Sprintf("replay %d from %s to %s", o.n, o.name, o.to)
	case opWait:
		return fmt.Sprintf("wait %d ms", o.n)
	default:
		text := strings.TrimSpace(string(o.kind) + " " + o.name)
		for _, name := range slices.Sorted(maps.Keys(o.settings)) {
			text += fmt.Sprintf(" %s=%v", name, o.settings[name])
		}
		return text
	}
}

func (x *message) String() string {
	text := fmt.Sprintf("m%d, %d bytes", x.id, x.size) + optional(" ttl", x.ttl) + optional(" delay", x.delay) +
		optional(" color", x.color) + optional(" duplicate", x.duplicate) + optional(" body", x.body) +
		optional(" group", x.group)
	if x.priority != defaultPriority {
		text += fmt.Sprint(" priority=", x.priority)
	}
	if x.key != nil {
		text += fmt.Sprintf(" key=%T(%[1]v)", x.key)
	}
	return text
}

func optional[T comparable](name string, value T) string {
	var zero T
	if value == zero {
		return ""
	}
	return fmt.Sprintf("%s=%v", name, value)
}

// encode returns a message as a client sends it. It ends with its ID.
func (x *message) encode() []byte {
	header := msgcodec.Header{Priority: uint8(x.priority), TTL: msgcodec.Opt[uint32]{V: uint32(x.ttl), Set: x.ttl != 0}}
	b := msgcodec.AppendHeader(nil, &header)
	if x.unrouted {
		b = msgcodec.AppendDeliveryAnnotations(b,
			msgcodec.Map{{Key: msgcodec.Symbol(command.SkipRoutesAnnotation), Value: true}})
	}
	if x.delay != 0 {
		b = msgcodec.AppendMessageAnnotations(b,
			msgcodec.Map{{Key: msgcodec.Symbol("x-opt-delivery-delay"), Value: int64(x.delay)}})
	}
	b = msgcodec.AppendProperties(b, &msgcodec.Properties{GroupID: x.group})
	properties := msgcodec.Map{{Key: "key", Value: x.key}, {Key: "color", Value: int32(x.color)}}
	if x.duplicate != "" {
		properties = append(properties, msgcodec.Pair{Key: "_AMQ_DUPL_ID", Value: x.duplicate})
	}
	b = msgcodec.AppendApplicationProperties(b, properties)
	appendLast := msgcodec.AppendData
	if x.duplicate != "" { // a footer is no part of the body
		b = msgcodec.AppendData(b, []byte{x.body})
		appendLast = func(dst, content []byte) []byte {
			footer := msgcodec.Map{{Key: msgcodec.Symbol("id"), Value: content}}
			return msgcodec.AppendValue(append(dst, msgcodec.CodeDescribed, msgcodec.CodeUlong8, msgcodec.SectionFooter), footer)
		}
	}
	last := make([]byte, x.size-len(b)-len(appendLast(nil, []byte{})))
	last[len(last)-2], last[len(last)-1] = byte(x.id>>8), byte(x.id)
	return appendLast(b, last)
}
