package mutant

// Mutants of the gateway and the client.
var (
	// EarlyAnswer confirms a commit before its entry is applied.
	EarlyAnswer = define("discharge-answered-at-once", "C3", bySim,
		in("gateway Tx.proposeCommit").after(`t.dropMessages()`, `t.port.Finished(d.Receipt, Result{})`))
	// EarlySent confirms a send before its entry is applied.
	EarlySent = define("send-answered-at-once", "C9", bySim,
		in("gateway Producer.Send").after(`p.stopIfHeldBack()`, `if !m.NoAnswer { p.port.Accepted(m.Receipt, nil) }`))
	// AckOutsideTransaction applies a STOMP client's ACK at once, although it names a transaction.
	AckOutsideTransaction = define("stomp-ack-outside-transaction", "C1", bySim,
		in("protocol/stomp/frontend subscriptions.onAck").never(`tx != nil`))
	// CommitNameIgnored commits a STOMP transaction without recording the outcome under its name.
	CommitNameIgnored = define("stomp-commit-name-ignored", "C4", bySim,
		in("protocol/stomp/frontend transactions.name").before(`return tx.gw.Name(name, operations)`, `return nil`))
	// UnknownRolledBack makes the client report an unknown outcome as rolled back.
	UnknownRolledBack = define("unknown-is-called-rolled-back", "S5", bySim,
		in("client Tx.onDisconnect").or(`tx.state == txRollingBack`, `tx.commitSent`))
	// ClientRepeats makes the client give a repeated send a new number.
	ClientRepeats = define("client-numbers-anew", "C9", bySim,
		in("client Sender.onAttach").before(`for _, u := range ev.Attach.Unsettled`,
			`for x := snd.first; x != nil; x = x.next { x.number = 0 }`))
)
