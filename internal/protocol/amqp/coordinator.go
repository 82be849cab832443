package amqp

import "github.com/oncemq/oncemq/internal/message"

// Coordinator is the target of a link on which transactions are declared and discharged (4.5.1).
type Coordinator struct {
	// Capabilities are the requested or, in an answer, the supported capabilities, such as
	// CapLocalTransactions.
	Capabilities []message.Symbol
}

// AppendAMQP implements [message.Composite].
func (x *Coordinator) AppendAMQP(dst []byte) []byte {
	w := openList(dst, codeCoordinator)
	w.Syms(x.Capabilities)
	return w.Close()
}

func (x *Coordinator) decode(r *reader) {
	l := r.OpenList("coordinator", 1)
	x.Capabilities = r.Syms(&l, "capabilities")
	r.CloseList(&l)
}
