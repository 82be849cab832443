package mutant

// Mutants of the replicated state.
var (
	// LastNumber applies a record although an earlier one is missing.
	LastNumber = define("last-number-for-sequence", "[1.1]", bySim,
		in("broker/state Machine.inSequence").before(`switch {`, `n.last = max(n.last, m.entry.record.Number-1)`))
	// AnyEpoch applies records from a node's previous epoch.
	AnyEpoch = define("any-epoch", "[1.2]", bySim,
		in("broker/state Machine.inSequence").never(`n.epoch != m.entry.record.Epoch`),
		in("broker/state Machine.inSequence").before(`switch {`,
			`if n.epoch != m.entry.record.Epoch { n.last = max(n.last, m.entry.record.Number-1) }`))
	// ConnOutlivesEpoch keeps a node's connections when its epoch ends.
	ConnOutlivesEpoch = define("connections-outlive-epoch", "[1.3]", bySim,
		in("broker/state membership.endEpoch").skip(`mb.sessions.endConn(c, endNodeLost)`))
	// FormerConnLives keeps a client's previous connection after a takeover.
	FormerConnLives = define("former-connection-lives", "[1.4]", bySim,
		in("broker/state sessionTable.supersede").never(`old.nonce == nonce`))
	// OperationCount commits a transaction that lacks some of its operations.
	OperationCount = define("operation-count-ignored", "[2.1]", bySim,
		in("broker/state transactions.checkOperations").never(`c.Operations != int64(c.Counted)`))
	// OutcomeLookup applies a repeated commit again.
	OutcomeLookup = define("outcome-not-looked-up", "[2.1]", bySim,
		in("broker/state sessionTable.statusOf").never(`; «found» {`),
		in("broker/state sessionTable.decide").before(`panic("state: a transaction is decided twice")`,
			`return s.outcomes[at]`))
	// OutcomeUndecided answers "rolled back" without recording it.
	OutcomeUndecided = define("outcome-does-not-decide", "[2.2]", bySim,
		in("broker/state sessionTable.decide").before(`s.outcomes = slices.Insert(`,
			`if reason == command.ReasonResolved { return r }`))
	// HalfCommit leaves out the last send of a commit.
	HalfCommit = define("half-a-commit", "C1", bySim,
		in("broker/state transactions.applyOperations").before(`if p.ids[i].known`,
			`if i > 0 && i == len(c.Sends)-1 { break }`))
	// RollbackKeeps does not return the deliveries that a rolled-back transaction settled.
	RollbackKeeps = define("rollback-keeps-deliveries", "C8", bySim,
		in("broker/state transactions.rollBackSettles").always(`di == 0`))
	// AbsentAccepted reports a resumed delivery that is gone as accepted.
	AbsentAccepted = define("absent-is-accepted", "[3.3]", bySim,
		in("broker/state endpoints.resolveUnsettled").before(`if di := ep.deliveries.held(`,
			`r.State = command.WasAccepted`))
	// WithdrawPartly leaves the deliveries dispatched during a Withdraw with the link.
	WithdrawPartly = define("withdraw-leaves-the-rest", "[3.4]", bySim,
		in("broker/state endpoints.changeWithdraw").skip(`ep.dispatcher.returnUnreceived(l, c.Received)`))
	// AnyAttempt accepts the settlement of an earlier delivery attempt.
	AnyAttempt = define("any-attempt-settles", "C12", bySim,
		in("broker/state deliveryTable.held").replace("d.attempt != ref.Attempt {\n\t\t«return 0»",
			`if d.link == 0 { return 0 }`,
			`dl.unchain(dl.links.bySlot[d.link], di)`,
			`dl.chain(l, di)`,
			`d.announced = 0`))
	// ReturnedLast delivers returned messages after newer ones.
	ReturnedLast = define("returned-goes-last", "C11", bySim,
		in("broker/state backlog.firstWaiting").always(`seqnum.Order(cursor) < seqnum.Order(seq)`))
	// NumberRepeats stores a repeated numbered send again.
	NumberRepeats = define("numbers-not-compared", "C9", bySim,
		in("broker/state senderTable.checkSend").never(`c.Number <= p.sender.stream.last`))
	// GraceForever never returns the deliveries that are reserved for a lost client.
	GraceForever = define("grace-forever", "[3.7]", bySim,
		in("broker/state sessionTable.expireSessions").never(`ss.grace.Next() <= ss.cluster.uptime`))
	// StreamNotStored forgets the numbers of sends at a restart.
	StreamNotStored = define("stream-not-stored", "[6.1]", bySim,
		in("broker/state senderTable.flushStreams").before(
			`sn.writer.write(&s.persistence, sn.writer.idKey(keys.Stream`,
			`if s.stored && !s.gone { s.marked = false; continue }`))
	// OutcomeNotStored forgets transaction outcomes at a restart.
	OutcomeNotStored = define("outcome-not-stored", "[6.1]", bySim,
		in("broker/state sessionTable.flushSessions").always(`o.session.gone`))
	// MapOrder closes connections in the random order of a map.
	MapOrder = define("map-order", "[4.3]", bySim,
		in("broker/state sortedKeys").skip(`slices.Sort(keys)`))
	// ResendStored stores a message again that a JMS client resends.
	ResendStored = define("resend-stored-again", "C9", bySim,
		in("broker/state senderTable.resent").never(`a.window.has(p.idHash, a.id)`))
	// AnythingFits delivers messages that do not match the consumer's selector.
	AnythingFits = define("anything-fits", "row 32", bySim,
		in("broker/state messageStore.matches").before(`return f.Match(`, `return true`))
	// BackUnseen hides a returned message from a selector that has already scanned past it.
	BackUnseen = define("what-comes-back-is-unseen", "row 32", bySim,
		in("broker/state backlog.offer").first(`return`))
	// OneForAll removes a topic's message from all subscriptions when one consumes it.
	OneForAll = define("one-consumes-for-all", "row 73", bySim,
		in("broker/state backlog.unref").never(`*msg.refCount() > 0`))
	// PriorityIgnored delivers the oldest message first, whatever its priority.
	PriorityIgnored = define("priority-ignored", "row 51", bySim,
		in("broker/state backlog.ensurePriority").always(`priority == seqnum.DefaultPriority && len(a.nextSeq) == 1`))
	// DelayIgnored delivers a delayed message at once.
	DelayIgnored = define("delay-ignored", "row 53", bySim,
		in("broker/state incoming.read").skip(`in.due = dueAt(&in.head, now)`))
	// DuplicateStored stores a message whose duplicate ID is known.
	DuplicateStored = define("duplicate-id-not-compared", "C9", bySim,
		in("broker/state duplicateTable.lookUp").before(`if _, isText :=`, `id.known = false`),
		in("broker/state duplicateTable.lookUp").before(`if id.known {`, `id.known = false`))
	// DuplicateForgotten forgets duplicate IDs at a restart.
	DuplicateForgotten = define("duplicate-id-not-stored", "[6.1]", bySim,
		in("broker/state duplicateTable.flushDuplicates").before(`if x.body != anyBody`,
			`dt.writer.valueBuf[len(dt.writer.valueBuf)-1]++`))
	// GroupIgnored delivers a group's messages to any consumer.
	GroupIgnored = define("group-ignored", "C11", bySim,
		in("broker/state groupCodeOf").always(`len(id) == 0`))
	// RetryIsOvertaken lets a serial group go on while one of its messages waits for a retry.
	RetryIsOvertaken = define("retry-is-overtaken", "C30", bySim,
		in("broker/state backlog.reviewLock").and(`bl.policies.groupsWait(s.address)`,
			`!bl.policies.serial(s.address)`))
	// ExclusiveIgnored delivers messages to the standby consumers of an exclusive queue.
	ExclusiveIgnored = define("exclusive-ignored", "C11", bySim,
		in("broker/state policyTable.exclusive").never(`pt.rulesOf(s.address).exclusive`))
	// PreparedNotStored forgets prepared transactions at a restart.
	PreparedNotStored = define("prepared-not-stored", "C15", bySim,
		in("broker/state branchTable.markBranch").skip(`markDirty(&bt.dirty.branches, b, &b.persistence)`))
	// SecondDecision lets a second decision change the outcome of a prepared transaction.
	SecondDecision = define("second-decision-counts", "C15", bySim,
		in("broker/state transactions.changeBranch").always(`if «b.outcome == command.TxPrepared» {`))
	// MovedStays leaves a message that an operator moves in its source queue too.
	MovedStays = define("moved-stays", "C13", bySim,
		in("broker/state operator.changeMove").never(`!c.Keep`))
	// SendsUnlinked does not note in a sent message which commit sent it.
	SendsUnlinked = define("sends-unlinked", "C24", bySim,
		in("broker/state historian.endSettlement").never(`hs.cause.recorded`))
	// RecordLosesBody deletes the body of a message although a history still refers to it.
	RecordLosesBody = define("record-loses-body", "C24", bySim,
		in("broker/state bodyCounts.in").first(`return 0`))
	// ReturnIsRecorded records a delivery that goes back to its queue as consumed.
	ReturnIsRecorded = define("return-is-recorded", "C24", bySim,
		in("broker/state dispatcher.returnDelivery").before(`dp.countAttempt(d, mode)`,
			`dp.history.record(s, d.message, forward.Consumed, "")`))
	// ReplayStepRepeats sends the copies of a repeated or late step of a replay again.
	ReplayStepRepeats = define("replay-step-repeats", "C24", bySim,
		in("broker/state operator.replayRecord").never(`origin.Compare(r.Last) <= 0`))
	// RouteLeavesMoved keeps a message in its source although a route has moved it.
	RouteLeavesMoved = define("route-leaves-moved-message", "C13", bySim,
		in("broker/state routeTable.enter").never(`rt.offer(way, rank.moves, at)`))
	// PagedBeforeStored pages messages out before the store has their changes.
	PagedBeforeStored = define("paged-before-stored", "[6.1]", bySim,
		in("cluster/replica applier.applyBatch").after("a.machine.Digest()})\n\t\t}", `_ = a.machine.Trim()`))
	// PagedNeverExpires drops the expiry timer of a message that is paged out.
	PagedNeverExpires = define("paged-never-expires", "[4.3]", bySim,
		in("broker/state messageStore.pageOutMessage").never(`st.timers.At(msg.timer).heapIndex != 0`))
)
