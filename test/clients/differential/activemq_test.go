package differential

import (
	"regexp"
	"strings"
)

var activeMQDifferences = []*known{
	{
		topic: "NUL and characters above U+FFFF", call: "message", name: `body|property (_?p|\$\\ue9)\d`,
		theirs: `.*\\ufffd.*`, ours: ".*", holds: theirsIsGarbled,
	},
	{
		// A count above the program's own would show as a further result.
		topic: "`JMSXDeliveryCount` after a consumer has closed", call: "message .*(detach|(mode=xa|at the end) .*rollback)",
		name: deliveryCount, theirs: `Integer:[2-9]`, ours: `Integer:\d+`, holds: oursIsHigher,
	},
	{
		topic: "`JMSRedelivered` after a consumer has closed",
		call:  "message .*(after=.*(detach.*(in-individual|recover-)|rollback)|durable .*close-transacted, detach)",
		name:  "JMSRedelivered|" + deliveryCount, theirs: "false|" + absent, ours: `true|Integer:\d`,
	},
	{
		topic: "`JMSRedelivered` after a consumer has closed", call: `message n=\d+ durable .*detach`,
		name: "JMSRedelivered|counted too often|" + deliveryCount, theirs: "true|Integer:2", ours: "false|" + absent,
		beside: "counted too often",
	},
	{
		topic: "Browsers", call: "browse .*in-transacted.* (active|held) ",
		name: "messages", theirs: anyList, ours: anyList, holds: oursHasMore,
	},
	{
		topic: "`noLocal` on a durable subscription", call: "receive durable .*detach.* no-local sorted", name: "messages",
		theirs: anyList, ours: anyList, holds: func(theirs, ours string) bool { return oursHasMore(ours, theirs) },
		diverges: true,
	},
	{
		topic: "A queue and a topic can have one name.", call: "subscribe to a topic with the name of a queue",
		name: "result", theirs: "ok", ours: "JMSException",
	},
	{topic: "Selectors", call: "select (empty <> 1|JMSTimestamp = 0)$", name: "result", theirs: "true", ours: "false"},
	{topic: "Selectors", call: "select small / 2 = 1$", name: "result", theirs: "false", ours: "true"},
	{
		topic: "A deleted temporary destination", call: "send .* deleted ", name: "result",
		theirs: "DestinationDoesNotExistException", ours: "InvalidDestinationException",
	},
	{
		topic: "A deleted temporary destination", call: "(create producer|send .* mode=transacted) .* deleted",
		name: "result", theirs: "DestinationDoesNotExistException", ours: "ok", diverges: true,
	},
	{topic: "`isSameRM`", call: "xa timeout", name: "same", theirs: "true", ours: "false"},
	{
		topic: "XA `prepare` of an empty branch", call: "xa prepare state=(ended|failed|displaced|suspended)\\S* empty",
		name:   "result",
		theirs: "read-only", ours: "ok", diverges: true,
	},
	{
		topic: "XA `prepare` on another connection", call: "xa prepare state=(ended|failed|suspended|prepared).* foreign",
		name:   "result",
		theirs: "XAER_RMFAIL", ours: "ok", diverges: true,
	},
	{
		topic: "XA `prepare` of an unknown branch", call: "xa prepare state=(new|rolled-back|committed) ", name: "result",
		theirs: "XAER_RMFAIL", ours: "XAER_(NOTA|PROTO)|XA_RBROLLBACK",
	},
	{
		topic: "A repeated XA decision", call: "xa (commit(-one-phase)? state=committed|rollback state=rolled-back)",
		name: "result", theirs: "XAER_NOTA", ours: "ok", diverges: true,
	},
	{
		topic: "A repeated XA decision", call: "xa commit(-one-phase)? state=rolled-back", name: "result",
		theirs: "XAER_NOTA", ours: "XA_RBROLLBACK",
	},
	{
		topic: "A repeated XA decision", call: "xa rollback state=committed", name: "result",
		theirs: "XAER_NOTA", ours: "XAER_PROTO",
	},
	{
		topic: "XA calls out of order", call: `xa (prepare|commit-one-phase) state=\S*active-elsewhere`,
		name: "result", theirs: "ok|read-only|XAER_RMFAIL", ours: "XAER_PROTO", diverges: true,
	},
	{
		topic: "Overlapping XA branches in one session", call: "xa (prepare|commit-one-phase) state=ended worked .* crossed",
		name: "result", theirs: "ok", ours: "XA_RBROLLBACK", diverges: true,
	},
	{
		topic: "Overlapping XA branches in one session", call: "xa prepare state=.* worked .* crossed",
		name: "result", theirs: "read-only", ours: "ok", diverges: true,
	},
	{
		topic: "XA calls out of order", call: "xa commit-one-phase state=prepared", name: "result",
		theirs: "ok", ours: "XAER_PROTO", diverges: true,
	},
	{
		topic: "XA `prepare` after a refused commit", call: "xa prepare state=(ended|failed|suspended).* after-commit",
		name: "result", theirs: "XAER_RMFAIL", ours: "ok", diverges: true,
	},
	{
		topic: "XA `forget`", call: "xa forget state=prepared", name: "result",
		theirs: "ok", ours: "XAER_PROTO", diverges: true,
	},
	{
		topic: "XA `forget`", call: "xa forget state=(committed|rolled-back)", name: "result",
		theirs: "XAER_NOTA", ours: "ok", diverges: true,
	},
	{
		topic: "XA `forget`", call: "xa forget state=(active|ended|failed|suspended)",
		name: "result", theirs: "ok", ours: "XAER_NOTA", diverges: true,
	},
}

var (
	// misread replaces what ActiveMQ's client cannot read back from its own encoding.
	misread = strings.NewReplacer(`nul\u0`, `nul\ufffd\ufffd`, `\ud83d\ude00`, `\ufffd\ufffd`)
	// longMisread matches a text with such characters that is long enough for a transcript to shorten it.
	longMisread = regexp.MustCompile(`\d+/-?\d+/(nul)?(\\ufffd)+|(nul\\ufffd\\ufffd){17,}`)
)

// theirsIsGarbled reports whether the values differ only in the characters that the client misreads.
func theirsIsGarbled(theirs, ours string) bool {
	return !strings.Contains(ours, `\ufffd`) &&
		longMisread.ReplaceAllString(theirs, "long") == longMisread.ReplaceAllString(misread.Replace(ours), "long")
}
