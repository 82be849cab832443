package mutant

// These bugs break max-rate or group-rate.
var (
	// MaxRateIgnored delivers while max-rate waits.
	MaxRateIgnored = define("max-rate-ignored", "C34", byRates,
		in("broker/state subscriptionTable.atRateLimit").never(`p.waiting.Len() > 0`))
	// RetriesAreFree counts only a message's first delivery.
	RetriesAreFree = define("retries-are-free", "C34", byRates,
		in("broker/state dispatcher.dispatchTo").replace(`dp.takeSlots(s, mi)`,
			`if dp.deliveries.of(s, mi) == 0 { dp.takeSlots(s, mi) }`))
	// GroupRateIgnored counts no delivery of a group.
	GroupRateIgnored = define("group-rate-ignored", "C34", byRates,
		in("broker/state dispatcher.takeSlots").always(`code == 0`))
	// SlackIsFree lets a late delivery catch up, without longer intervals to make room for that.
	SlackIsFree = define("slack-is-free", "C34", byRates,
		in("broker/state spacingOf").value(`(period+slack+1)`, "int64", `period`))
	// RestartForgetsPaces loads no recent deliveries.
	RestartForgetsPaces = define("restart-forgets-paces", "C34", byRates,
		in("broker/state loader.pace").after(`readBools(v, &x.waits)`, `return nil`))
	// PacedGroupStaysOut does not put a group back in its heap when its slot has come.
	PacedGroupStaysOut = define("paced-group-stays-out", "C34", byRates,
		in("broker/state backlog.followPace").
			replace(`bl.enqueueGroup(p.sub, g)`, `if g.paced { bl.enqueueGroup(p.sub, g) }`))
)

// Rates returns the mutants that the simulator's runs with rate limits must find.
func Rates() []Mutant { return foundBy(byRates) }
