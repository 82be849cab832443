package command

// HoldWindow limits what one sender may have in flight to an address whose policy is when-full=hold. Credit
// cannot be taken back from messages that were already sent, so the window is also how far a sender can exceed
// the address's limit. A zero field means no limit.
type HoldWindow struct {
	Messages, Bytes uint32
}

// Policies is the detail of EffectPolicies. It is shared by all connections and never changed.
type Policies struct {
	// Windows has an entry for each address whose window may have changed. It is zero if the address holds no senders.
	Windows map[Incarnation]HoldWindow
	// Holds is true if any policy has when-full=hold.
	Holds bool
}

// Overfill reports that routes have taken a send to an address that has when-full=hold and was full already. The
// sender must slow down while that is so. EffectSent and EffectDecided can have a []Overfill as their detail.
type Overfill struct {
	// Target and Address are those of the send.
	Target  Incarnation
	Address string
	// Full names the full address.
	Full string
	// Holds is set if that is so far beyond its limit that the sender must wait much longer.
	Holds bool
}
