package differential

const deliveryCount = "property JMSXDeliveryCount"

var openMQDifferences = []*known{
	{
		topic: "Names", call: "subscribe to a topic with the name of a queue", name: "result", theirs: "ok",
		ours: "JMSException C4036",
	},
	{
		topic: "Routing of a transacted send", call: "receive .*created-before-commit", name: "messages",
		theirs: anyList, ours: anyList, diverges: true,
	},
	{
		topic: "Routing of a transacted send", call: "commit .* to-deleted", name: "result", theirs: "ok",
		ours: "TransactionRolledBackException", diverges: true,
	},
	{
		topic: "Closing a `CLIENT_ACKNOWLEDGE` session", call: "(receive|browse) .*(close-client|detach.*recover-client)",
		name: "messages", theirs: anyList, ours: anyList, holds: oursHasMore, diverges: true,
	},
	{
		topic: "`recover()` with `DUPS_OK_ACKNOWLEDGE`", call: "(receive|browse) .*detach.*recover-dups-ok",
		name: "messages", theirs: anyList, ours: anyList, diverges: true,
	},
	{ // The client acknowledges on a timer, so one run can have acknowledged what the other gets again.
		topic: "`recover()` with `DUPS_OK_ACKNOWLEDGE`", call: "receive .*recover-dups-ok.* mode=dups-ok",
		name: "messages", theirs: anyList, ours: anyList, holds: oursHasMore, diverges: true,
	},
	{
		topic: "Browsers", call: "browse .* (active|held) ", name: "messages", theirs: anyList, ours: anyList,
		holds: sameMessages,
	},
	{
		topic: "`JMSXDeliveryCount`", call: "message .*(close-transacted.*detach|detach.*(recover|rollback)|rollback-beside)",
		name: deliveryCount, theirs: `Integer:\d+`, ours: `Integer:([2-9]|\d\d)`, holds: theirsIsHigher,
	},
	{
		topic: "`JMSXDeliveryCount`", call: `message n=\d+ (session\d mode=xa|at the end) .*rollback`, name: deliveryCount,
		theirs: `Integer:[2-9]`, ours: `Integer:\d+`, holds: oursIsHigher,
	},
	{
		topic: "`JMSXDeliveryCount`", call: "message .* browsed .* forwarded", name: deliveryCount,
		theirs: `Integer:\d+`, ours: "Integer:0",
	},
	{
		topic: "Selectors", call: "select (JMSType = ''|absent NOT BETWEEN 1 AND 2)$", name: "result", theirs: "true",
		ours: "false",
	},
	{topic: "Selectors", call: "select empty LIKE", name: "result", theirs: "JMSException C4036", ours: "true"},
	{
		topic: "A shared and an unshared subscription of one name",
		call:  "consume (durable .* exists=shared-durable|shared-durable .* exists=durable) ", name: "result",
		theirs: "ResourceAllocationException C4073", ours: "JMSException C4036",
	},
	{
		topic: "A producer for a deleted temporary destination", call: "(create producer|send) .* deleted", name: "result",
		theirs: "JMSSecurityException C4076", ours: "InvalidDestinationException C4019",
	},
	{
		topic: "An XA rollback beside another branch", call: "receive .*rollback-beside", name: "messages",
		theirs: anyList, ours: anyList, diverges: true,
	},
	{
		topic: "An XA rollback beside another branch", call: "message .*rollback-beside", name: "JMSRedelivered",
		theirs: "false", ours: "true",
	},
	{
		topic: "An XA rollback beside another branch", call: "message .*rollback-beside", name: deliveryCount,
		theirs: "Integer:1", ours: "Integer:2",
	},
	{
		topic: "An XA rollback beside another branch", call: "receive .*rollback-beside", name: "result",
		theirs: "JMSException C4036", ours: "ok", diverges: true,
	},
	{
		topic: "`JMSXDeliveryCount`", call: "message .*close-transacted.*rollback-transacted", name: deliveryCount,
		theirs: `Integer:[2-9]`, ours: `Integer:\d+`, holds: oursIsHigher,
	},
	{
		topic: "An XA rollback on another session", call: "message .*rollback-elsewhere", name: "JMSRedelivered",
		theirs: "false", ours: "true",
	},
	{
		topic: "An XA rollback on another session", call: "message .*rollback-elsewhere", name: deliveryCount,
		theirs: "Integer:1", ours: "Integer:2",
	},
	{
		topic: "An XA rollback on another session", call: `receive session\d mode=xa .*rollback-elsewhere`,
		name: "messages", theirs: anyList, ours: anyList, holds: oursHasMore, diverges: true,
	},
	{
		topic: "Closing a consumer", call: `(receive|browse) .* after=\[[^\]]*detach`, name: "messages",
		theirs: anyList, ours: anyList, holds: sameMessages, diverges: true,
	},
	{
		topic: "Closing a consumer", call: "receive .*detach.*rollback-transacted", name: "messages",
		theirs: anyList, ours: anyList, holds: theirsRepeatsSome, diverges: true,
	},
	{
		topic: "Sending a redelivered message on", call: "message .* redelivered forwarded", name: "JMSRedelivered",
		theirs: "true", ours: "false",
	},
	{
		topic: "Sending a redelivered message on", call: "message .* redelivered forwarded", name: deliveryCount,
		theirs: `Integer:\d+`, ours: `Integer:\d+`, holds: theirsIsHigher,
	},
	{topic: "`isSameRM`", call: "xa timeout", name: "same", theirs: "true", ours: "false"},
	{
		topic: "A failed XA prepare or one-phase commit", call: "xa (prepare|commit-one-phase) .* illegal ", name: "result",
		theirs: "XAER_RM(FAIL|ERR)", ours: "XA_RBROLLBACK", diverges: true,
	},
	{
		topic: "A repeated XA decision", call: "xa (commit(-one-phase)? state=committed|rollback state=(new|rolled-back))",
		name: "result", theirs: "XAER_RMFAIL", ours: "ok",
	},
	{
		topic: "XA `end` and `resume` out of order", call: "xa (end|fail|resume) (.* illegal |state=displaced)",
		name: "result", theirs: "XAER_RMFAIL", ours: "ok", diverges: true,
	},
	{
		topic: "XA `join` after `TMFAIL`", call: "xa join state=failed", name: "result", theirs: "XAER_RMFAIL",
		ours: "ok", diverges: true,
	},
	{
		topic: "An XA decision before `end`", name: "result", theirs: "XAER_RMFAIL", ours: "ok", diverges: true,
		call: `xa (prepare|commit-one-phase|rollback) state=((failed-)?(active|suspended)|abandoned|` +
			`(ended|displaced) \w+ joined)`,
	},
	{
		topic: "Work after XA `end`", call: "(send|receive) .* state=outside", name: "result",
		theirs: "JMSException C4036", ours: "ok", diverges: true,
	},
	{
		topic: "Work after XA `end`", call: "(send|receive) .* state=outside last=prepared", name: "result",
		theirs: "ok", ours: "JMSException C4036", diverges: true,
	},
}
