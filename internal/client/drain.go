package client

// drain answers the question whether there is a message now [4.6]. The broker says that there is none only when it has handed out all that was stored before it
// was asked, wherever.
type drain struct {
	asked []*Op // wait for a drain that begins after their question
	under []*Op // have the one under way
	// granted is the credit of the one under way, 0 for none; came counts what has come since.
	granted, came int
}

// Drain asks for a message that is there now. It is to be called when Take has given nil; Op ends without an error when it is worth to call Take again,
// with ErrNoMessage when there was none that this receiver is handed out, or with why the receiver is over. A loss of the connection repeats the question.
func (r *Receiver) Drain() *Op {
	op := &Op{}
	switch {
	case r.err != nil:
		r.session.client.finish(op, r.err)
	case r.closing:
		r.session.client.finish(op, ErrClosed)
	case r.head < len(r.waiting):
		r.session.client.finish(op, nil)
	default:
		r.drain.asked = append(r.drain.asked, op)
		r.startDrain()
	}
	return op
}

// Undrain takes a question back whose caller no longer waits.
func (r *Receiver) Undrain(op *Op) {
	r.drain.asked, r.drain.under = without(r.drain.asked, op), without(r.drain.under, op)
}

func without(list []*Op, op *Op) []*Op {
	for i, other := range list {
		if other == op {
			return append(list[:i:i], list[i+1:]...)
		}
	}
	return list
}

// startDrain begins a drain if somebody wants one and none is under way.
func (r *Receiver) startDrain() {
	d := &r.drain
	if len(d.asked) == 0 || d.granted > 0 || r.closing || r.awaited > 0 || r.link == nil || !r.link.Attached() {
		return
	}
	credit := min(r.prefetch-(len(r.waiting)-r.head), maxHeld-r.count)
	if credit <= 0 {
		r.answerDrains(ErrHeld)
		return
	}
	d.under, d.asked = append(d.under, d.asked...), nil
	d.granted, d.came = credit, 0
	_ = r.link.SetCredit(uint32(credit), true)
}

// drained: the broker has used the credit up or given it back.
func (r *Receiver) drained() {
	d := &r.drain
	r.leaving, r.shedding = false, false
	if d.granted == 0 {
		return
	}
	all := d.came >= d.granted // used up, so that there may be more: also where all that came was passed over
	d.granted = 0
	under := d.under
	d.under = nil
	if all {
		d.asked = append(under, d.asked...)
		return // the pump, which follows, goes on
	}
	if len(under) > 0 && len(d.asked) == 0 {
		r.wanted = false // with a prefetch of 1 nothing is asked for behind the answer
	}
	for _, op := range under {
		r.session.client.finish(op, ErrNoMessage)
	}
}

// again: the connection is lost, and with it the answer.
func (d *drain) again() {
	d.asked, d.under, d.granted = append(d.under, d.asked...), nil, 0
}

// answerDrains ends all questions: there is a message, or the receiver is over.
func (r *Receiver) answerDrains(err error) {
	d := &r.drain
	asked, under := d.asked, d.under
	d.asked, d.under = nil, nil
	for _, list := range [][]*Op{under, asked} {
		for _, op := range list {
			r.session.client.finish(op, err)
		}
	}
}
