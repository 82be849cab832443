package state

import "github.com/oncemq/oncemq/internal/broker/command"

func (m *loader) senderLink(id command.ConnID, k, v *fields) error {
	s := &sender{persistence: persistence{stored: true}, conn: m.clients.conns[id], number: k.be32()}
	stream, inc := v.uint(), command.Incarnation(v.uint())
	if stream != 0 {
		s.stream = m.senders.streams[stream]
	}
	if s.conn == nil || stream != 0 && s.stream == nil {
		return missing("the connection or sender link")
	}
	s.conn.senders[s.number] = s
	if inc != 0 {
		m.awaiting[inc] = append(m.awaiting[inc], s)
	}
	return nil
}

func (m *loader) temporary(a *address, v *fields) error {
	id, creatorLink, until := command.ConnID(v.uint()), uint32(v.uint()), command.Lifetime(v.byte())
	if owner := m.clients.conns[id]; owner != nil {
		a.own(owner, creatorLink, until)
	} else if id == 0 {
		a.temporary = &temporary{creatorLink: creatorLink, lifetime: until}
		if command.IsNamedTemporary(a.name) {
			m.addresses.absent.add(a, processKey{clientKey{v.string(), v.string()}, v.id16()}, v.int())
		}
	} else {
		return missing("the connection")
	}
	for _, s := range m.awaiting[a.inc] {
		s.joinTemporary(a)
	}
	delete(m.awaiting, a.inc)
	return nil
}
