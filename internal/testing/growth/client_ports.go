package growth

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/gateway"
)

// The ports of a client. Each panics if a request fails.

type sessionPort struct{}

func (sessionPort) Opened(*command.SessionOpened) {}
func (sessionPort) Refused(r *gateway.Refusal)    { panic(r.Description) }
func (sessionPort) Channel() uint16               { return 0 }

type linkPort struct{}

func (linkPort) Refused(r *gateway.Refusal) { panic(r.Description) }
func (linkPort) Ended(r *gateway.Refusal)   { panic(r.Description) }
func (linkPort) Credit() uint32             { return 1000 }
func (linkPort) Unsettled() int             { return 0 }

type producerPort struct{ linkPort }

func (producerPort) Opened(*command.SenderOpened)                      {}
func (producerPort) SetCredit(uint32)                                  {}
func (producerPort) Partial() (command.TxID, bool)                     { return command.TxID{}, false }
func (producerPort) Accepted(any, *gateway.Tx)                         {}
func (producerPort) Rejected(_ any, _ *gateway.Tx, r *gateway.Refusal) { panic(r.Description) }

type consumerPort struct {
	linkPort
	c *client
}

func (consumerPort) Opened(*command.LinkOpened)                     {}
func (p consumerPort) Window() uint32                               { return p.Credit() }
func (consumerPort) Resolved(*gateway.Delivery, gateway.Resolution) {}
func (consumerPort) IsSettled(*gateway.Delivery) bool               { return true }
func (consumerPort) Drained()                                       {}
func (consumerPort) Unsubscribed()                                  {}

func (p consumerPort) Deliver(d *gateway.Delivery, message []byte) (gateway.Transfer, error) {
	p.c.received, p.c.out = d, message
	return written{}, nil
}

// written is a transfer that has left at once.
type written struct{}

func (written) Started() bool { return true }
func (written) Written() bool { return true }
func (written) Sent() bool    { return true }
func (written) Abort() bool   { return false }

type txPort struct{}

func (txPort) Begun(any)         {}
func (txPort) Broken(why string) { panic(why) }

func (txPort) Finished(_ any, result gateway.Result) {
	if result.Status != gateway.Done {
		panic(result.Cause.Reason)
	}
}

func (txPort) OnRollback(gateway.Cause, gateway.RollbackStage) (command.Disposition, bool) {
	return command.Disposition{}, false
}
