package workers

import "github.com/oncemq/oncemq/internal/testing/testkit"

// withUsers gives a scenario a node to itself, on which every client can log in with a password.
var withUsers = []string{"--sasl-plain"}

// scenarios is the table. Each row also ends with run.finish.
var scenarios = []scenario{
	// The handler's result
	{
		name: "success", play: succeeds, rank: essential,
		promise: "A handler's sends and its message are committed together.",
	},
	{
		name: "failure", play: failsUntilDead, rank: essential,
		promise: "Each error or panic counts one failure, up to a dead letter.",
	},
	{
		name: "last-error", play: keepsLastError, needs: errorTexts,
		promise: "The dead letter has the handler's last error.",
	},
	{
		name: "reject", play: rejects, needs: verdicts, rank: essential,
		promise: "A rejected message is a dead letter at once.",
	},
	{
		name: "retry-later", play: retriesLater, needs: verdicts, rank: essential,
		promise: "An error that is not the message's fault counts no failure.",
	},
	{
		name: "retry-after", play: retriesAfter, needs: verdicts, rank: universal,
		promise: "A message waits for the time that its handler names, and the worker goes on.",
	},
	{
		name: "waiting-groups", play: passesWaitingGroups, needs: verdicts, rank: universal,
		promise: "Serial groups that are retried later keep their order, and hold up no other.",
	},
	{
		name: "waiting-target", play: passesGroupWithMissingTarget, needs: excuses,
		promise: "Nor does one whose send is refused.",
	},
	{
		name: "all-groups-wait", play: slowsDownWhileAllFail, needs: verdicts, rank: lengthy,
		promise: "The worker slows down while every serial group fails.",
	},
	{
		name: "stuck-consumer", play: passesStuckConsumer,
		promise: "A consumer whose handler hangs collects no serial groups, although it has room to prefetch.",
	},
	{
		name: "retries-share", play: sharesTimeWithRetries, needs: brokerRetries,
		promise: "Slow retries that are always due leave one worker time for first attempts, and still get some.",
	},
	{
		name: "own-commit", play: endsItsTransaction, needs: ownCommit, rank: essential,
		promise: "A handler may commit or roll back by itself.",
	},
	{
		name: "send-back", play: sendsBack, rank: essential,
		promise: "A message with a duplicate ID is sent back with a delay, twice.",
	},
	{
		name: "send-back-alone", play: sendsBackAlone,
		promise: "It is also stored if it is sent back outside the transaction.",
	},
	{
		name: "async-sends", play: sendsWithoutWaiting, rank: essential,
		promise: "Sends that nobody waited for share their transaction's outcome.",
	},
	{
		name: "order", play: keepsOrder(""), rank: essential,
		promise: "No message overtakes one that failed.",
	},
	{
		name: "group-order", play: keepsOrder("customer"),
		promise: "A rollback keeps the order of a group.",
	},
	{
		name: "group-waits", play: holdsGroupForEachRetry, needs: verdicts, rank: universal,
		promise: "Without a policy, a group runs in order and in one handler at a time, through every kind of retry.",
	},
	{
		name: "exclusive-waits", play: holdsExclusiveQueueForBackOff, needs: verdicts,
		promise: "So does an exclusive queue, through a failure's back-off.",
	},
	{
		name: "reply-order", play: repliesInOrder, needs: verdicts,
		promise: "A request that a service must retry later keeps its place in its group.",
	},
	{
		name: "pass-through", play: passesMessagesOn, needs: ownAPI,
		promise: "A message that is sent on keeps its body, fields and types.",
	},
	{
		name: "lazy-handler", play: refusesLazyHandlers, needs: lazyHandlers, rank: essential,
		promise: "A generator or unawaited coroutine is refused, and consumes nothing.",
	},
	{
		name: "late-send", play: refusesLateSends, needs: txObjects,
		promise: "A send after the handler has returned fails, and joins no transaction.",
	},

	// One customer's trouble, with two handlers
	{
		name: "shared-groups", play: sharesGroups, needs: handlerPool, rank: essential,
		promise: "A handler that hangs holds up only its own group.",
	},
	{
		name: "waiting-messages", play: passesWaitingMessages, needs: handlerPool, rank: essential,
		promise: "A message that is retried later waits in the broker, with its group, and `why` has its error.",
	},
	{
		name: "waiting-commits", play: passesRefusedCommits, needs: handlerPool,
		promise: "So does one whose commit a full queue refuses.",
	},
	{
		name: "outage", play: slowsDownInAnOutage, needs: handlerPool,
		promise: "The worker slows down while every message is retried later.",
	},
	{
		name: "first-retries", play: takesTurnsWithFirstRetries, needs: handlerPool,
		promise: "The retries that have no pause take turns with first attempts.",
	},
	{
		name: "busy-groups", play: takesTurnsWithBusyGroups, needs: handlerPool,
		promise: "A quiet group does not wait for the backlogs of busy ones.",
	},

	// Addresses
	{
		name: "selector", play: selects,
		promise: "Messages that do not match keep waiting.",
	},
	{
		name: "subscription", play: keepsSubscription, rank: essential,
		promise: "A durable subscription keeps messages between two workers.",
	},
	{
		name: "shared-subscription", play: readsDeclaredSubscription, needs: ownAPI, rank: essential,
		promise: "Several workers read `topic://TOPIC::NAME`, and keep its selector, whether or not it has messages.",
	},
	{
		name: "second-topic", play: usesNameOnSecondTopic, needs: namesPerTopic,
		promise: "A subscription's name on a second topic deletes no backlog.",
	},
	{
		name: "new-topic", play: listensToNewTopic, needs: ownAPI,
		promise: "Two listeners of a topic that does not exist yet each get every message.",
	},
	{
		name: "subscribed", play: reportsSubscription, needs: ownAPI,
		promise: "The program learns, once, that all its workers have attached.",
	},
	{
		name: "bad-source", play: stopsAtBadSource, rank: essential,
		promise: "A missing queue or invalid selector ends the worker with an error.",
	},
	{
		name: "bad-login", play: stopsAtBadLogin, flags: withUsers,
		promise: "So does a wrong password, or no permission to consume.",
	},
	{
		name: "missing-target", play: outlastsMissingTarget, rank: essential,
		promise: "A send to a missing queue is reported, and retried in order.",
	},
	{
		name: "forbidden-target", play: outlastsForbiddenTarget, flags: withUsers,
		promise: "So is a send whose permission is revoked or missing.",
	},
	{
		name: "full-target", play: outlastsFullTarget,
		promise: "So is a send that a full queue refuses.",
	},
	{
		name: "held-target", play: waitsForSpace,
		promise: "A send that a full queue holds back goes on when there is space.",
	},
	{
		name: "deleted-target", play: outlastsDeletedTarget,
		promise: "A target that is deleted in the transaction costs no message.",
	},
	{
		name: "deleted-source", play: outlastsDeletedSource, needs: reattachment,
		promise: "The worker reports that its queue was deleted, and attaches again.",
	},

	// Threads and processes
	{
		name: "threads", play: runsThreads, rank: essential,
		promise: "Four handlers run at once, with separate transactions.",
	},
	{
		name: "busy-handler", play: holdsUpNothing, needs: noBuffer,
		promise: "No message waits behind a busy handler.",
	},
	{
		name: "blocked-message", play: passesBlockedMessage, needs: noBuffer,
		promise: "A message that is retried for ever does not stop other workers.",
	},
	{
		name: "sigterm", play: stopsAtSIGTERM, rank: essential,
		promise: "SIGTERM lets the running handler commit, and counts no failure.",
	},
	{
		name: "sigint", play: stopsAtSIGINT,
		promise: "Ctrl-C in a handler commits all or nothing, and counts no failure.",
	},
	{
		name: "sigkill", play: survivesSIGKILL,
		promise: "`kill -9` counts a failure only for the message in hand.",
	},
	{
		name: "exit", play: exitsInHandler,
		promise: "A handler that exits the process commits nothing.",
	},
	{
		name: "thread-exit", play: endsThread, needs: threadExit,
		promise: "`runtime.Goexit`, `SystemExit` or a Java interrupt leaves a true outcome.",
	},
	{
		name: "child", play: runsChild,
		promise: "A child process that exits leaves the transaction alone.",
	},
	{
		name: "orphan", play: leavesOrphan,
		promise: "A child that outlives its killed worker holds no message.",
	},

	// Connections
	{
		name: "name", play: showsName, needs: ownAPI,
		promise: "Operators see a name that two processes share, and that is no client ID. It has a default.",
	},
	{
		name: "connected", play: knowsWhetherConnected, needs: ownAPI,
		promise: "The program can ask whether it is connected.",
	},
	{
		name: "burst", play: takesTurns, needs: ownAPI, flags: withUsers, rank: lengthy,
		promise: "Twenty sends at once succeed for a user with three connections.",
	},
	{
		name: "first-connect", play: limitsFirstConnect, needs: ownAPI, rank: lengthy,
		promise: "A time limit ends the wait for a first connection.",
	},
	{
		name: "send-timeout", play: limitsHeldSend, needs: ownAPI, rank: lengthy,
		promise: "A time limit ends the wait for a full queue.",
	},
	{
		name: "open-client", play: keepsProcessAlive, needs: keepsProcess, rank: lengthy,
		promise: "An open client keeps its process alive.",
	},
	{
		name: "slow-link", play: crossesSlowLink, needs: ownAPI, rank: lengthy,
		promise: "A message that takes 6 s each way causes no error.",
	},
	{
		name: "heartbeat", play: setsHeartbeat, needs: ownAPI, rank: lengthy,
		promise: "An idle connection has the heartbeat that the program has set.",
	},

	// Time
	{
		name: "shutdown-grace", play: endsGrace, needs: cancellation,
		promise: "A handler that a shutdown cancels counts no failure.",
	},
	{
		name: "handler-timeout", play: timesOut, needs: cancellation,
		promise: "A handler that exceeds its time-out fails, even if it ignores that.",
	},
	{
		name: "settle-timeout", play: outlastsSettleTimeout, needs: reattachment,
		promise: "A handler that lost its message commits nothing; the worker goes on.",
	},
	{
		name: "lost-message", play: reportsLostMessage, needs: ownAPI, rank: lengthy,
		promise: "That loss is reported while the handler runs, or in JMS by the commit.",
	},
	{
		name: "hanging-message", play: passesHangingMessage, needs: handlerPool, rank: universal,
		promise: "A message whose handler hangs fails without a second handler, and the first learns of its loss.",
	},
	{
		name: "hanging-for-an-hour", play: outlastsAllAttempts, needs: handlerPool, rank: lengthy,
		promise: "That holds for all 66 attempts of `retry-for=1h`, on a faster clock.",
	},
	{
		name: "all-hang", play: reportsThatAllHang, needs: handlerPool, rank: lengthy,
		promise: "The worker reports that all its handlers hang, and goes on when one returns.",
	},
	{
		name: "overlapping-failover", play: waitsForEarlierHandler, needs: handlerPool, rank: lengthy,
		promise: "After a lost connection, a redelivery waits for the running handler, with no failure and no worker.",
	},
	{
		name: "exclusive-failover", play: keepsOrderBehindEarlierHandler, needs: handlerPool, rank: lengthy,
		promise: "In an exclusive queue, no later message passes that redelivery.",
	},
	{
		name: "group-failover", play: keepsGroupBehindEarlierHandler, needs: handlerPool, rank: lengthy,
		promise: "Nor does one of its sticky group.",
	},
	{
		name: "minute-handler", play: worksFor(65_000), needs: ownAPI, rank: lengthy,
		promise: "With the default settings, a handler may work for over a minute.",
	},
	{
		name: "long-handler", play: worksFor(testkit.ByNight(16_000, 180_000)), needs: keepAlive,
		flags:   testkit.ByNight([]string{"--tx-idle-timeout", "15s"}, nil),
		promise: "A running handler outlasts `tx-idle-timeout`.",
	},
	{
		name: "slow-backlog", play: worksSlowly, flags: testkit.ByNight([]string{"--idle-timeout", "15s"}, []string{}),
		promise: "A handler that blocks its thread on a backlog keeps its connection.",
	},

	// Faults
	{
		name: "lost-commit", play: losesCommits, faults: true, rank: universal,
		promise: "Connections break before a commit arrives, or in place of its reply.",
	},
	{
		name: "interrupted-commit", play: interruptsCommits, faults: true,
		promise: "The program is interrupted while it waits for a commit.",
	},
	{
		name: "lost-connection", play: losesConnectionInHandler, faults: true,
		promise: "The connection breaks while a handler runs.",
	},
	{
		name: "drain", play: finishesInDrain, faults: true, rank: essential,
		promise: "A drain lets a running handler and its prefetch finish, and no message is handled twice.",
	},
	{
		name: "drain-grace", play: outlastsGrace, faults: true, rank: lengthy,
		promise: "A handler that outlasts the grace does not hold up the drain.",
	},
	{
		name: "stop-in-outage", play: stopsInOutage, faults: true, needs: boundedStop,
		promise: "A worker stops although no node answers, and guesses no outcome.",
	},
	{
		name: "frozen-node", play: leavesFrozenNode, faults: true, needs: leavesFrozenNodes,
		promise: "The worker leaves a node that freezes during a commit.",
	},
	{
		name: "lost-majority", play: outlastsLostMajority, faults: true,
		promise: "Two of three nodes die during a commit, and come back.",
	},
	{
		name: "node-kill", play: outlastsKills, faults: true,
		promise: "The worker's node or the leader dies at each stage of a commit.",
	},
	{
		name: "threads-in-faults", play: runsThreadsUnderFaults, faults: true,
		promise: "Eight workers in one process meet those cuts and kills.",
	},
}
