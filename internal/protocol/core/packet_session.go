package core

// The packets that control a session, and the general replies.

func addSessionPackets(add registrar) {
	add(newPacket[OK], TypeOK)
	add(newPacket[Exception], TypeException)
	add(newPacket[Confirmed], TypeConfirmed)
	add(newPacket[Metadata], TypeMetadata, TypeUniqueMetadata)
	add(newPacket[Start], TypeStart)
	add(newPacket[Stop], TypeStop)
	add(newPacket[Close], TypeClose)
	add(newPacket[Commit], TypeCommit)
	add(newPacket[Rollback], TypeRollback)
}

// NoCorrelation is the correlation ID of a reply to a call that has none.
const NoCorrelation = -1

// OK is the reply to a call that succeeded.
type OK struct {
	// Correlation repeats the call's, or is NoCorrelation. Versions below 130 lack it.
	Correlation int64
}

func (*OK) wireType(Version) Type { return TypeOK }
func (p *OK) fields(c *coder)     { c.correlation(&p.Correlation, VersionCorrelation) }

// Exception ends whatever call is waiting on its channel. As an error it is a refusal to pass on to the client.
type Exception struct {
	Code Code
	Text string
	// Correlation repeats the call's, or is NoCorrelation. Versions below 130 lack it.
	Correlation int64
}

// Error returns the text.
func (p *Exception) Error() string { return p.Text }

func (*Exception) wireType(Version) Type { return TypeException }

func (p *Exception) fields(c *coder) {
	c.int((*int32)(&p.Code))
	c.nullableText(&p.Text)
	c.correlation(&p.Correlation, VersionCorrelation)
}

// Confirmed says that the sender has handled the channel's packets up to a number, counted from 0.
type Confirmed struct{ Command int32 }

func (*Confirmed) wireType(Version) Type { return TypeConfirmed }
func (p *Confirmed) fields(c *coder)     { c.int(&p.Command) }

// Metadata labels a session. The JMS client ID has the key "jms-client-id".
type Metadata struct {
	// Unique asks for a refusal if another session has the same key and value.
	Unique     bool
	Key, Value string
	WantsReply bool
}

func (p *Metadata) wireType(Version) Type {
	if p.Unique {
		return TypeUniqueMetadata
	}
	return TypeMetadata
}

func (p *Metadata) fields(c *coder) {
	c.variant(&p.Unique, TypeUniqueMetadata)
	c.text(&p.Key)
	c.text(&p.Value)
	c.bool(&p.WantsReply)
}

// noFields is part of every packet that consists of its type alone.
type noFields struct{}

func (noFields) fields(*coder) {}

// Start lets the session's consumers receive. It has no reply.
type Start struct{ noFields }

func (*Start) wireType(Version) Type { return TypeStart }

// Stop pauses the session's consumers. No delivery may follow its OK.
type Stop struct{ noFields }

func (*Stop) wireType(Version) Type { return TypeStop }

// Close ends the session. The reply is OK.
type Close struct{ noFields }

func (*Close) wireType(Version) Type { return TypeClose }

// Commit commits the session's transaction.
type Commit struct {
	// Correlation is NoCorrelation below version 132, and from then on if the client does not wait for the reply.
	Correlation int64
}

func (*Commit) wireType(Version) Type { return TypeCommit }

func (p *Commit) fields(c *coder) {
	if c.reading || p.Correlation != NoCorrelation {
		c.correlation(&p.Correlation, VersionCommitCorrelation)
	}
}

// Rollback rolls the session's transaction back, and returns all its unsettled deliveries. The reply is OK.
type Rollback struct {
	// LastAsDelivered counts a failure for each consumer's first unacknowledged delivery too.
	LastAsDelivered bool
}

func (*Rollback) wireType(Version) Type { return TypeRollback }
func (p *Rollback) fields(c *coder)     { c.bool(&p.LastAsDelivered) }
