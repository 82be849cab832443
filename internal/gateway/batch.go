package gateway

// batch limits the size of what a consumer gets for one request. A client can count messages with its credit, but it
// learns their sizes only when they are in its memory.
type batch struct {
	limit     int // in bytes, or 0 if the consumer takes no batches
	delivered int // the bytes that the port has got for the current request
}

// isFull reports whether the request gets no more messages. The last one may have exceeded the limit.
func (b *batch) isFull() bool { return b.limit > 0 && b.delivered >= b.limit }

// batchRoom returns how many more bytes the state may dispatch for the current request, up to most.
func (k *Consumer) batchRoom(most int) int {
	if k.batch.limit == 0 {
		return most
	}
	return min(most, k.batch.limit-k.batch.delivered-k.outbox.queueBytes)
}

// noteDelivered counts a message of that size that the port has got. With the last credit, the request is over.
func (k *Consumer) noteDelivered(size int) {
	if k.batch.limit == 0 {
		return
	}
	if k.batch.delivered += size; k.port.Credit() == 0 {
		k.batch.delivered = 0
	}
}

// followBatch ends the current request if the client has no credit left, as after a drain. It takes back the rest of
// the replicated credit at once, or messages would wait here for the batch's handler while other consumers are idle.
func (k *Consumer) followBatch() {
	if k.batch.limit > 0 && k.port.Credit() == 0 {
		k.batch.delivered = 0
		k.WithdrawUnwanted()
	}
}
