package state

import "github.com/oncemq/oncemq/internal/broker/command"

// demand is the net change that one command would make to an address with a limit.
type demand struct {
	address         *address
	messages, bytes int64
	largest         uint32 // size of the largest message
	// values has the size of the last message that the command sends for each last-value key. It is nil for a
	// command with one message.
	values map[valueSum]uint32
}

// plannedAddress stands for an address that a command is about to create, so that its limits can be checked.
func plannedAddress(name string, routing command.Routing) *address {
	return &address{name: name, topic: routing == command.Multicast, dead: isDead(name), queue: &subscription{}}
}

// addDemand adds one message. One that replaces a last value adds only the difference.
func (am *admission) addDemand(d *demand, in *arrival) {
	d.messages++
	d.bytes += int64(in.size)
	d.largest = max(d.largest, in.size)
	sum, keyed := am.policies.valueOf(d.address, &in.head)
	if !keyed {
		return
	}
	if !am.cluster.uniformAdmission() { // it saved a message, even if it was delayed, but no bytes
		if old := am.store.newest[valueKey{d.address.slot, sum}]; old != 0 && !am.store.inHand(old) {
			d.messages--
		}
		return
	}
	if in.due != 0 {
		return
	}
	replaced, again := d.values[sum]
	if old := am.backlog.valueHolder(d.address, sum); !again && old != 0 && !am.store.inHand(old) {
		replaced, again = am.store.messages.at(old).size&sizeMask, true
	}
	if again {
		d.messages--
		d.bytes -= int64(replaced)
	}
	if d.values != nil {
		d.values[sum] = in.size
	}
}

// refusing reports whether a has reached a limit and refuses further messages.
func (am *admission) refusing(a *address) bool {
	if !am.policies.limited(a) || !am.policies.refuses(a, true) {
		return false
	}
	r := am.policies.rulesOf(a)
	messages, bytes := am.addresses.taken(a)
	return r.maxMessages != 0 && messages >= r.maxMessages || r.maxBytes != 0 && bytes >= r.maxBytes
}

// overflows returns why an address cannot take a demand, or nil if it can.
func (am *admission) overflows(d *demand, credited bool) *command.Refusal {
	a := d.address
	r := am.policies.rulesOf(a)
	if r.maxBytes != 0 && uint64(d.largest) > r.maxBytes {
		return refusal(command.CondTooLarge, "a message of %d bytes; the %s %+.300q takes %d in all",
			d.largest, a.routing(), a.name, r.maxBytes)
	}
	if !am.policies.refuses(a, credited) {
		return nil
	}
	const full = "the %s %+.300q is full: it has %d %s and takes %d; send again when some are consumed"
	switch messages, bytes := am.addresses.taken(a); {
	case r.maxMessages != 0 && d.messages > 0 && messages+uint64(d.messages) > r.maxMessages:
		return refusal(command.CondLimit, full, a.routing(), a.name, messages, "messages", r.maxMessages)
	case r.maxBytes != 0 && d.bytes > 0 && bytes+uint64(d.bytes) > r.maxBytes:
		return refusal(command.CondLimit, full, a.routing(), a.name, bytes, "bytes of messages", r.maxBytes)
	}
	return nil
}

// lacksRoom returns why a queue cannot take a message that comes from another address, or nil if it can.
func (am *admission) lacksRoom(a *address, in *arrival) *command.Refusal {
	if !am.policies.limited(a) {
		return nil
	}
	d := demand{address: a}
	am.addDemand(&d, in)
	return am.overflows(&d, false)
}

// overflow returns why a sent message does not fit into a or into a wildcard address that a feeds, or nil if it does.
// a is nil if the message creates the address with that name. Before level 3 such a message passed every limit.
// credited is as for [policyTable.refuses].
func (am *admission) overflow(
	a *address, name string, routing command.Routing, message []byte, credited bool,
) *command.Refusal {
	if len(am.policies.list) == 0 || a == nil && !am.cluster.uniformAdmission() {
		return nil
	}
	if a == nil {
		a = plannedAddress(name, routing)
	}
	for to := range am.addresses.takers(a) {
		if !am.policies.limited(to) {
			continue
		}
		d, in := demand{address: to}, arrival{}
		in.read(message, &am.cluster.civil)
		am.addDemand(&d, &in)
		if no := am.overflows(&d, credited); no != nil {
			return no
		}
	}
	return nil
}

// demands are those of one transaction, in the order in which it first sends to each address.
type demands struct {
	all     []*demand
	of      map[*address]*demand
	planned map[string]*address
}

func (ds *demands) at(a *address) *demand {
	d := ds.of[a]
	if d == nil {
		if ds.of == nil {
			ds.of = make(map[*address]*demand)
		}
		d = &demand{address: a, values: make(map[valueSum]uint32)}
		ds.all, ds.of[a] = append(ds.all, d), d
	}
	return d
}

// plan returns the stand-in for the address that a send creates.
func (ds *demands) plan(s *command.TxSend) *address {
	if ds.planned == nil {
		ds.planned = make(map[string]*address)
	}
	if ds.planned[s.Address] == nil {
		ds.planned[s.Address] = plannedAddress(s.Address, s.Routing)
	}
	return ds.planned[s.Address]
}

// commitOverflow returns why an address cannot take what a transaction sends, duplicates aside, or nil if all can. What
// the transaction accepts from a queue makes room there: otherwise nobody could move messages within a full queue.
func (am *admission) commitOverflow(c *command.Commit, p *plan) *command.Refusal {
	if len(am.policies.list) == 0 {
		return nil
	}
	var ds demands
	for i := range c.Sends {
		s := &c.Sends[i]
		a := am.addresses.targetOf(s)
		if p.ids[i].known || a == nil && !am.cluster.uniformAdmission() {
			continue
		}
		if a == nil {
			a = ds.plan(s)
		}
		for to := range am.addresses.takers(a) {
			if am.policies.limited(to) {
				var in arrival
				in.read(s.Message, &am.cluster.civil)
				am.addDemand(ds.at(to), &in)
			}
		}
	}
	for i := 0; i < len(c.Settles) && len(ds.all) > 0; i++ {
		s := &c.Settles[i]
		l := am.clients.linkOf(p.conn, s)
		if d := ds.of[l.sub.address]; d != nil && !d.address.topic && s.Outcome == command.Accepted {
			d.messages--
			d.bytes -= int64(am.store.messages.at(am.store.deliveries.at(am.store.held(l, s.Ref)).message).size & sizeMask)
		}
	}
	for _, d := range ds.all {
		if no := am.overflows(d, true); no != nil {
			return no
		}
	}
	return nil
}

// reservation is what prepared transactions will send to one address.
type reservation struct{ messages, bytes uint64 }

// reservations has them by address name. They are derived from the branches.
type reservations map[string]reservation

func (rs reservations) add(sends []command.TxSend) {
	for i := range sends {
		r := rs[sends[i].Address]
		rs[sends[i].Address] = reservation{r.messages + 1, r.bytes + uint64(len(sends[i].Message))}
	}
}

func (rs reservations) remove(sends []command.TxSend) {
	for i := range sends {
		name := sends[i].Address
		if r := rs[name]; r.messages > 1 {
			rs[name] = reservation{r.messages - 1, r.bytes - uint64(len(sends[i].Message))}
		} else {
			delete(rs, name)
		}
	}
}
