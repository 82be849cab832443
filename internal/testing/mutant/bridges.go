package mutant

// Mutants of bridges.
var (
	// BridgeUnfenced lets an earlier run of a bridge claim an end after a later one.
	BridgeUnfenced = define("bridge-run-not-fenced", "C12", byBridges,
		in("broker/state endpoints.checkClaimant").never(
			`cmp.Or(cmp.Compare(c.Generation, k.generation), cmp.Compare(c.Run, k.run)) <= 0`))
	// BridgeReturnsHeld returns the deliveries of a bridge that loses its connection to the source.
	BridgeReturnsHeld = define("bridge-returns-held-messages", "C9", byBridges,
		in("broker/state endpoints.endLink").never(`l.bridge.numbered`))
	// BridgeConsumesAll takes every message that was in flight for one that has crossed.
	BridgeConsumesAll = define("bridge-consumes-held-messages", "C13", byBridges,
		in("broker/state endpoints.releaseClaim").before(`for l.first != 0`,
			`if crossed != 0 { crossed = l.dispatched }`))
	// BridgeOvertakes stores a bridge's message although the one before it was refused.
	BridgeOvertakes = define("bridge-overtakes-refusal", "C11", byBridges,
		in("broker/state senderTable.checkStep").never(`c.Step.After != k.last`))
	// BridgeIgnoresRestore lets a bridge go on after one of its ends has lost its latest entries.
	BridgeIgnoresRestore = define("bridge-ignores-restore", "C5", byBridges,
		in("broker/state endpoints.checkAgreement").first(`return nil`))
	// BridgeAcceptsEarly consumes a message at the source before the target has answered.
	BridgeAcceptsEarly = define("bridge-accepts-early", "C14", byBridges,
		in("bridge pump.send").after(`p.sent++`, `x.delivery.SettleUnconfirmed(accepted)`))
)
