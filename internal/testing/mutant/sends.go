package mutant

// Mutants of the checks on a message that a client sends.
var (
	// ExpiresBeforeDue confirms a message that will expire before it is due.
	ExpiresBeforeDue = define("expires-before-due", "C33", bySends,
		in("broker/state admission.expiresBeforeDue").never(`!am.forwardsExpired(a)`))
	// PolicyTTLIncludesDelay lets a policy's TTL end a message that is still delayed.
	PolicyTTLIncludesDelay = define("policy-ttl-includes-delay", "C33", bySends,
		in("broker/state messageStore.policyStart").never(`st.cluster.has(command.PolicyTTLFollowsDelay)`))
	// AnyRouteKeepsEvents accepts an outbox's event for a topic whose routes lead nowhere.
	AnyRouteKeepsEvents = define("any-route-keeps-events", "C33", bySends,
		in("broker/state admission.checkOutboxSend").or(`am.policies.rulesOf(a).liveOnly`, `a.routed`))
	// FalseSenderIsKept lets any user name another as a message's sender.
	FalseSenderIsKept = define("false-sender-is-kept", "C33", bySends,
		in("broker/state admission.hasFalseSender").always(`am.policies.rulesOf(a).trustsSenders`))
)
