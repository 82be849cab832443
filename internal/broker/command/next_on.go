//go:build nextlevel

package command

// nextLevels is 1 with the build tag nextlevel, which simulates the next feature level for tests of upgrades.
// That level has one more command, and a state that counts its entries.
const nextLevels = 1

// KindCensus is the kind of the next level's command.
const KindCensus Kind = maxKinds - 1

// Census is the command that only the simulated next level knows. It changes a counter, and appears only in
// system records.
type Census struct{}

func init() { register[Census]() }

// Header implements Command.
func (*Census) Header() Header { return Header{Kind: KindCensus, Level: Level, From: FromLeader} }

func (*Census) append(dst []byte) []byte { return dst }
func (*Census) decode(*reader)           {}
