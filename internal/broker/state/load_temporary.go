package state

import (
	"github.com/oncemq/oncemq/internal/broker/command"
	"github.com/oncemq/oncemq/internal/varint"
)

func (m *loader) senderLink(id command.ConnID, k, v *varint.Reader) error {
	s := &sender{persistence: persistence{stored: true}, conn: m.clients.conns[id], number: k.BigEndian32()}
	stream, inc := v.Uint(), command.Incarnation(v.Uint())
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

func (m *loader) temporary(a *address, v *varint.Reader) error {
	id, creatorLink, until := command.ConnID(v.Uint()), uint32(v.Uint()), command.Lifetime(v.Byte())
	if owner := m.clients.conns[id]; owner != nil {
		a.own(owner, creatorLink, until)
	} else if id == 0 {
		a.temporary = &temporary{creatorLink: creatorLink, lifetime: until}
		if command.IsNamedTemporary(a.name) {
			m.addresses.absent.add(a, processKey{clientKey{v.Text(), v.Text()}, readID(v)}, v.Int())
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
