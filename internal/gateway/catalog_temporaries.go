package gateway

import "github.com/oncemq/oncemq/internal/broker/command"

// AdvisoryPrefix begins the names of the topics on which ActiveMQ Classic reports events.
const AdvisoryPrefix = "ActiveMQ.Advisory."

// TemporaryAdvisory returns the topic on which ActiveMQ Classic announces temporary queues, or temporary topics.
func TemporaryAdvisory(routing command.Routing) string {
	if routing == command.Multicast {
		return AdvisoryPrefix + "TempTopic"
	}
	return AdvisoryPrefix + "TempQueue"
}

// WatchTemporaries calls changed for the temporary addresses that exist, and then done. Until the connection ends, it
// goes on to call changed for each one that is created or deleted. Below feature level 6 it only calls done.
//
// A user learns of its own addresses. With the consume permission on TemporaryAdvisory, it also learns of those that
// the clients of other users have named. Those that the broker has named stay secret, because outcomes go to them.
func (cat Catalog) WatchTemporaries(changed func(address string, gone bool), done func()) {
	if !cat.c.has(command.WatchedTemporaries) {
		done()
		return
	}
	cat.c.temporaryChanged = changed
	cat.ask(&command.TemporaryWatch{}, nil, func(e *command.Effect) {
		cat.onTemporaries(e)
		done()
	})
}

func (cat Catalog) onTemporaries(e *command.Effect) {
	c := cat.c
	changes, _ := e.Detail.([]command.TemporaryChange)
	for _, t := range changes {
		advisory := TemporaryAdvisory(command.TemporaryRouting(t.Address))
		own := t.Owner == c.opts.Principal
		if own || (command.IsNamedTemporary(t.Address) && c.access.has(command.PermConsume, advisory)) {
			c.temporaryChanged(t.Address, t.Gone)
		}
	}
}
