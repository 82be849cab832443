package differential

var artemisDifferences = []*known{
	{topic: "Message size", call: "message", name: "large", theirs: "true", ours: "false"},
	{
		topic: "Compressed messages", call: "message", name: "property _AMQ_LARGE_COMPRESSED",
		theirs: "Boolean:(true|false)", ours: absent,
	},
	{
		topic: "Sending a message back", call: "message .* duplicate-", name: "property _ONCEMQ_VIA",
		theirs: absent, ours: ".+",
	},
	{
		topic: "Browsers", call: "browse .* (active|held) ", name: "messages", theirs: anyList, ours: anyList,
		holds: oursHasMore,
	},
	{
		topic: "Routing of a transacted send", call: "(receive|browse|query queue) .*created-before-commit", name: "messages",
		theirs: anyList + `|\d+`, ours: anyList + `|\d+`, diverges: true,
	},
	{
		topic: "Routing of a transacted send", call: "query a queue that was deleted before the commit", name: "result",
		theirs: "missing", ours: `[1-9]\d* messages`, diverges: true,
	},
	{
		topic: "Browsing another connection's temporary queue", call: `browse queue temp-queue\d+ .* foreign `,
		name: "result", theirs: "ok", ours: "IllegalStateException ILLEGAL_STATE", diverges: true,
	},
	{
		topic: "A queue with an invalid filter", call: `query address of \w+ MULTICAST missing .*invalid-filter`,
		name: "exists|multicast", theirs: "true", ours: "false",
	},
	{
		topic: "`_AMQ_ROUTING_TYPE`", call: `message .* type=\d size=\d+( streamed)?( duplicate-\w+)?$`,
		name: "property _AMQ_ROUTING_TYPE", theirs: absent, ours: "Byte:[01]",
	},
	{
		topic: "A core message of a JMS type without a body", call: "message .* type=[235] size=0", name: "body",
		theirs: "bytes:0/1", ours: `bytes:[159]/-?\d+`,
	},
	{topic: "Selectors", call: "select (JMSType = ''|empty <> 1)$", name: "result", theirs: "true", ours: "false"},
	{topic: "Selectors", call: "select (small / 2 = 1|-small < 0)$", name: "result", theirs: "false", ours: "true"},
	{
		topic: "XA calls out of order", call: "xa end state=displaced", name: "result", theirs: "XAER_(PROTO|NOTA)",
		ours: "ok", diverges: true,
	},
	{
		topic: "`queueQuery`", call: "query queue", name: "exclusive|last-value|non-destructive|enabled|ring-size",
		theirs: "true|false|-1", ours: "null",
	},
	{topic: "`queueQuery`", call: `query queue \w+ \w+ non-durable`, name: "durable", theirs: "false", ours: "true"},
	{
		topic: "The address of a deleted queue", call: `query address of \w+ MULTICAST missing .*delete`,
		name: "exists|multicast", theirs: "false", ours: "true",
	},
	{
		topic: "The address of a deleted queue", call: `query address of q ANYCAST missing .*delete`,
		name: "exists|anycast", theirs: "true", ours: "false",
	},
	{
		topic: "An anycast address without a queue", call: "query the queue of an anycast address", name: "result",
		theirs: "missing", ours: "0 messages",
	},
	{
		topic: "A core send to a missing address", call: "query the queue of an address that a send has created",
		name: "result", theirs: "missing", ours: "1 messages",
	},
	{
		topic: "An anycast queue with another name than its address, or with a filter",
		call:  "create an anycast queue with (another name|a filter)",
		name:  "result", theirs: "ok", ours: "UNSUPPORTED_PACKET",
	},
	{
		topic: "Queue settings from the client, such as `exclusive`, `last-value` and `max-consumers`",
		call:  "create an anycast queue with a setting", name: "result", theirs: "ok", ours: "UNSUPPORTED_PACKET",
	},
	{
		topic: "An address that is both anycast and multicast", call: "subscribe to a topic with the name of a queue",
		name: "result", theirs: "ok", ours: "InvalidDestinationException QUEUE_DOES_NOT_EXIST",
	},
	{
		topic: "`recover()` with `CLIENT_ACKNOWLEDGE`", call: `message n=\d+ .* t\S* after=.*recover-client.* marker$`,
		name: deliveryCount, theirs: `Integer:\d+`, ours: `Integer:\d+`, holds: theirsIsHigher,
	},
	{
		topic: "`recover()` with `CLIENT_ACKNOWLEDGE`", call: `message n=\d+ .* t\S* after=.*recover-client.* marker$`,
		name: "JMSRedelivered", theirs: "true", ours: "false",
	},
	{
		topic: "A refused `INDIVIDUAL_ACKNOWLEDGE`", call: "acknowledge .* mode=individual after-refusal", name: "result",
		theirs: "IllegalStateException ILLEGAL_STATE", ours: "ok", diverges: true,
	},
	{
		topic: "A duplicate ID in a transaction", call: `(receive|browse|query queue) .*after=\[[^\]]*duplicate`,
		name: "messages", theirs: anyList + `|\d+`, ours: anyList + `|\d+`, diverges: true,
	},
	{
		topic: "A duplicate ID in a transaction", call: "commit .* sends=transacted .* duplicate", name: "result",
		theirs: "DUPLICATE_ID_REJECTED", ours: "ok", diverges: true,
	},
	{
		topic: "XA calls out of order", call: "xa prepare state=displaced", name: "result", theirs: "ok|XAER_NOTA",
		ours: "XA_RBROLLBACK", diverges: true,
	},
	{
		topic: "A consumer without a window in an XA branch", call: `receive session\d mode=xa state=active after=\[\]$`,
		name: "result", theirs: "no marker", ours: "ok", diverges: true,
	},
	{topic: "`getTransactionTimeout`", call: "xa timeout", name: "seconds", theirs: "300", ours: "60[01]"},
	{
		topic: "A repeated XA decision", call: "xa (commit(-one-phase)? state=committed|rollback state=rolled-back)",
		name: "result", theirs: "XAER_NOTA", ours: "ok", diverges: true,
	},
	{
		topic: "A repeated XA decision", call: "xa (commit(-one-phase)?|prepare) state=rolled-back", name: "result",
		theirs: "XAER_NOTA", ours: "XA_RBROLLBACK",
	},
	{
		topic: "XA `forget` of a decided branch", call: "xa forget state=(committed|rolled-back)", name: "result",
		theirs: "XAER_NOTA", ours: "ok", diverges: true,
	},
	{
		topic: "XA `join` and `resume`", call: "xa (join state=(failed-)?suspended|resume state=(failed-)?suspended.* busy )",
		name: "result", theirs: "XAER_PROTO", ours: "ok", diverges: true,
	},
	{
		topic: "XA `start` of a prepared branch", call: "xa start state=prepared", name: "result", theirs: "XAER_DUPID",
		ours: "ok", diverges: true,
	},
	{
		topic: "XA calls out of order", call: "xa .* illegal ", name: "result",
		theirs: "ok|XA code 4|XAER_RMFAIL", ours: "XAER_(PROTO|NOTA|DUPID)", diverges: true,
	},
	{
		topic: "XA calls out of order", call: "xa .* illegal ", name: "result", theirs: "XAER_(PROTO|NOTA)",
		ours: "XAER_(PROTO|NOTA)",
	},
	{
		topic: "`end` with `TMFAIL`", call: "xa (prepare|commit-one-phase) state=failed", name: "result",
		theirs: "ok", ours: "XA_RBROLLBACK", diverges: true,
	},
	{
		topic: "XA `rollback` before `end`", call: "xa rollback state=(failed-)?(active|suspended)", name: "result",
		theirs: "XAER_(PROTO|RMFAIL)", ours: "ok", diverges: true,
	},
}
