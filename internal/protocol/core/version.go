package core

// The greetings with which clients begin.
const (
	GreetingArtemis = "ARTEMIS"
	GreetingHornetQ = "HORNETQ"
	GreetingSize    = 7
)

// Version is a version of the protocol.
type Version int32

// The versions in which a layout changed.
const (
	// VersionHornetQ23 is spoken by HornetQ 2.3, and by Artemis's client with HornetQ's protocol manager. Neither sends
	// a greeting.
	VersionHornetQ23 Version = 123
	// VersionHornetQ (2.4) adds DisconnectConsumer and shared queues.
	VersionHornetQ Version = 124
	// VersionArtemis (Artemis 2.0) has a new message layout and routing types.
	VersionArtemis Version = 129
	// VersionCorrelation (2.7) adds correlation IDs to sends and replies.
	VersionCorrelation Version = 130
	// VersionClientID (2.18) extends CreateSession, Topology and Disconnect.
	VersionClientID Version = 131
	// VersionCommitCorrelation (2.21) adds a correlation ID to Commit, and clients compare the reply's.
	VersionCommitCorrelation Version = 132
	// VersionProducers (2.28) announces producers.
	VersionProducers Version = 134
	// VersionAddressRouting (2.29) adds the routing types to AddressInfo.
	VersionAddressRouting Version = 135
	// Newest is the highest version that this package knows.
	Newest Version = 136
)

// Supported reports whether this package knows the version's layouts.
func (v Version) Supported() bool {
	return v == VersionHornetQ23 || v == VersionHornetQ || (v >= VersionArtemis && v <= Newest)
}

// HornetQ reports whether the version has HornetQ's message layout, address prefixes and property names.
func (v Version) HornetQ() bool { return v < VersionArtemis }
