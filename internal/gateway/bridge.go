package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// A bridge's producer gets enough credit to fill a long line: at 50 ms, about 100,000 messages or 160 MB a second.
const (
	bridgeCredit = MaxUnsettled
	bridgeBytes  = 16 << 20
)

// Claimed is the answer to a bridge's claim. If Refusal is set, nothing else is.
type Claimed struct {
	Refusal *Refusal
	// Last is the number of the last message that has crossed, and Cluster the ID of this cluster.
	Last    uint64
	Cluster [16]byte
	// Keyed is set if the cluster has stored the bridge's key.
	Keyed bool
}

// ClaimTarget makes an open producer the target of a bridge, so that its messages can have a Step. done is called
// once, unless the producer ends first.
func (p *Producer) ClaimTarget(claim command.BridgeClaim, done func(Claimed)) {
	p.credit.wide, claim.Link = true, 0
	p.c.claim(&claim, p.Done, done)
}

// bridgesAnySize reports whether a bridge on this connection may exceed the node's limit on messages to an address.
// That can take the node beyond its memory, and any sender can claim to be a bridge, so an operator must have meant it.
func (c *Conn) bridgesAnySize(address string) bool {
	return c.opts.Principal == command.BridgePrincipal || (address != "" && c.access.has(command.PermManage, address))
}

// bridgeSource is what the gateway knows of a consumer that is the source of a bridge.
type bridgeSource struct {
	// granted is not nil if the command that opens the link has the claim. It is complete once the link is open.
	granted *Claimed
	status  command.SourceStatus
}

// claimAtOpen makes k the source of a bridge. From feature level 5 on, it adds the claim to open.
func (k *Consumer) claimAtOpen(claim command.BridgeClaim, open *command.LinkOpen) {
	k.bridge = &bridgeSource{}
	open.Create = open.Create && !claim.Final
	if k.c.has(command.ClaimAtOpen) {
		claim.Link = k.link
		open.Bridge = &claim
		k.bridge.granted = &Claimed{Keyed: !claim.Key.IsZero()}
	}
}

// SourceStatus tells why the latest drain of a bridge's source found no more messages. It is SourceEmpty for any other
// consumer.
func (k *Consumer) SourceStatus() command.SourceStatus {
	if k.bridge == nil {
		return command.SourceEmpty
	}
	return k.bridge.status
}

// ClaimSource completes ConsumerOptions.Bridge for an open consumer that has had no credit. Its deliveries then have an
// Envelope.Order. done is called once, unless the consumer ends first.
func (k *Consumer) ClaimSource(claim command.BridgeClaim, done func(Claimed)) {
	if k.bridge != nil && k.bridge.granted != nil {
		done(*k.bridge.granted)
		return
	}
	claim.Link = k.link
	k.c.claim(&claim, k.Detached, done)
}

func (c *Conn) claim(claim *command.BridgeClaim, ended func() bool, done func(Claimed)) {
	if !c.has(command.BridgeClaims) {
		done(Claimed{Refusal: refuse(command.CondPrecondition,
			"a bridge needs feature level 4 at both ends: upgrade every node, then run oncemq cluster finalize")})
		return
	}
	if !c.has(command.BridgeKeys) {
		claim.Key, claim.Cluster = command.BridgeKey{}, [16]byte{}
	}
	claim.Conn = c.id
	claim.Request = c.expectFunc(command.EffectQueue, func(e *command.Effect) {
		if cluster, _ := e.Detail.([16]byte); !ended() {
			done(Claimed{e.Refusal, e.Number, cluster, e.Refusal == nil && !claim.Key.IsZero()})
		}
	})
	c.records.add(claim)
}

// CheckSkipRoutes refuses a message with command.SkipRoutesAnnotation while the state would ignore that.
func (c *Conn) CheckSkipRoutes() *Refusal {
	if c.has(command.UnroutedSends) {
		return nil
	}
	return refuse(command.CondPrecondition,
		"skipping routes needs feature level 6: upgrade every node, then run oncemq cluster finalize")
}
