package engine

// queue holds a session's outgoing deliveries in order. Dropped deliveries are removed lazily: when they reach
// the front, or when they make up half of the queue.
type queue struct {
	items   []*Delivery
	head    int
	dropped int
}

func (q *queue) len() int { return len(q.items) - q.head }

func (q *queue) push(d *Delivery) {
	if q.head > 64 && q.head > len(q.items)/2 {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	q.items = append(q.items, d)
}

// front returns the first delivery that has not been dropped, or nil.
func (q *queue) front() *Delivery {
	for q.head < len(q.items) {
		if d := q.items[q.head]; d.stage != stageDropped {
			return d
		}
		q.pop()
	}
	return nil
}

// pop removes the first delivery.
func (q *queue) pop() {
	q.items[q.head] = nil
	q.head++
	if q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	}
}

// sweep counts one dropped delivery, and removes all of them once there are many.
func (q *queue) sweep() {
	q.dropped++
	if q.dropped < 64 || q.dropped < q.len()/2 {
		return
	}
	q.dropped = 0
	kept := q.items[:0]
	for _, d := range q.items[q.head:] {
		if d.stage != stageDropped {
			kept = append(kept, d)
		}
	}
	clear(q.items[len(kept):])
	q.items, q.head = kept, 0
}
