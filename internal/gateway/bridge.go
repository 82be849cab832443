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
}

// ClaimTarget makes an open producer the target of a bridge, so that its messages can have a Step. done is called
// once, unless the producer ends first.
func (p *Producer) ClaimTarget(claim command.BridgeClaim, done func(Claimed)) {
	p.credit.wide, claim.Link = true, 0
	p.c.claim(&claim, &p.over, done)
}

// ClaimSource makes an open consumer, which has had no credit, the source of a bridge. Its deliveries then have an
// Envelope.Order. done is called once, unless the consumer ends first.
func (k *Consumer) ClaimSource(claim command.BridgeClaim, done func(Claimed)) {
	claim.Link = k.link
	k.c.claim(&claim, &k.detached, done)
}

func (c *Conn) claim(claim *command.BridgeClaim, ended *bool, done func(Claimed)) {
	if c.log.Level() < command.Level4 {
		done(Claimed{Refusal: refuse(command.CondPrecondition,
			"a bridge needs feature level 4 at both ends: upgrade every node, then run oncemq cluster finalize")})
		return
	}
	claim.Conn = c.id
	claim.Request = c.expectFunc(command.EffectQueue, func(e *command.Effect) {
		if cluster, _ := e.Detail.([16]byte); !*ended {
			done(Claimed{e.Refusal, e.Number, cluster})
		}
	})
	c.records.add(claim)
}
