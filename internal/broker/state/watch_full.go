package state

import "slices"

// This file tells monitoring whether an address is full. That is more than having reached a limit: an address stays
// below max-bytes while it refuses every message, and below max-messages while it refuses every transaction.

// refusalMemory is the number of seconds for which a refused send counts as one that its sender may repeat. It is
// short enough that a single refusal fires no alert.
const refusalMemory = 2 * 60

// lastRefusal returns the send that a has refused recently, or the zero value.
func (v problemFinder) lastRefusal(a *address) unmetDemand {
	if a.refused == nil || v.cluster.age(a.refused.second, v.now) >= refusalMemory {
		return unmetDemand{}
	}
	return *a.refused
}

// Fill relates the contents of an address to its limits.
type Fill struct {
	// Messages and Bytes count against MaxMessages and MaxBytes, which are 0 if there is no such limit.
	Messages, Bytes, MaxMessages, MaxBytes uint64
	// NextMessages and NextBytes estimate what the next send needs.
	NextMessages, NextBytes uint64
}

// ManyMessages reports whether four fifths of MaxMessages are used, or the next send would exceed it.
func (f *Fill) ManyMessages() bool {
	return f.MaxMessages != 0 && (f.Messages >= f.MaxMessages-f.MaxMessages/5 || f.Messages+f.NextMessages > f.MaxMessages)
}

// ManyBytes is like ManyMessages, for MaxBytes.
func (f *Fill) ManyBytes() bool {
	return f.MaxBytes != 0 && (f.Bytes >= f.MaxBytes-f.MaxBytes/5 || f.Bytes+f.NextBytes > f.MaxBytes)
}

func (f *Fill) high() bool { return f.ManyMessages() || f.ManyBytes() }

func (f *Fill) takesNext() bool {
	return (f.MaxMessages == 0 || f.Messages+f.NextMessages <= f.MaxMessages) &&
		(f.MaxBytes == 0 || f.Bytes+f.NextBytes <= f.MaxBytes)
}

// fillOf expects the next send to be like a recently refused one. Near the limit, it is at least one message of the
// average size.
func (v problemFinder) fillOf(a *address) (f Fill) {
	if !v.policies.limited(a) {
		return f
	}
	r := v.policies.rulesOf(a)
	f.MaxMessages, f.MaxBytes = r.maxMessages, r.maxBytes
	f.Messages, f.Bytes = v.addresses.usage(a)
	if f.high() {
		f.NextMessages = 1
		f.NextBytes = max(1, f.Bytes/max(1, f.Messages))
	}
	if last := v.lastRefusal(a); last.payer == nil && v.policies.refuses(a, true) {
		f.NextMessages = max(f.NextMessages, last.messages)
		f.NextBytes = max(f.NextBytes, last.bytes)
	}
	return f
}

// refusing reports whether a limit of a itself refuses sends.
func (v problemFinder) refusing(a *address) bool {
	f := v.fillOf(a)
	return !f.takesNext() && v.policies.refuses(a, true)
}

// refusesSends reports whether a limit refuses the sends to a: its own, or that of a wildcard that matches it.
func (v problemFinder) refusesSends(a *address) bool {
	refusing := func(to *address) bool { return v.refusing(to) }
	return len(v.policies.list) > 0 && (refusing(a) || slices.ContainsFunc(v.addresses.wildcardTargets(a), refusing))
}
