package main

import (
	"net/http"
	"strconv"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/internal/admin/adminapi"
	"github.com/oncemq/oncemq/internal/bench"
)

const groups = 1000

// circulateInGroups is circulate on a queue of OncemQ with serial groups.
func (t *trial) circulateInGroups() bench.Result {
	leader := t.broker.(*cluster).leader()
	policy := map[string]any{"groups": "serial"}
	check(adminapi.Call(t.ctx, leader.Admin, http.MethodPut, adminapi.Path("policies", t.Queue), policy, nil))
	filler := t.dial().(*ourClient)
	for range t.Sessions + 1 {
		check(filler.session.InTx(t.ctx, func(tx *oncemq.Tx) (err error) {
			for group := 0; group < groups && err == nil; group++ {
				err = tx.Send(t.ctx, filler.sender, &oncemq.Message{Data: bench.Body(t.Size), GroupID: strconv.Itoa(group)})
			}
			return err
		}))
	}
	return t.measure(func(int) bench.Op {
		c := t.dial().(*ourClient)
		// A prefetched message is out, so a large prefetch would leave no group for the other sessions.
		c.from = must(c.session.NewReceiver(t.ctx, t.Queue, &oncemq.ReceiverOptions{Prefetch: 10}))
		return c.move
	})
}
