package node

import (
	"context"
	"time"

	"github.com/oncemq/oncemq/internal/admin"
	"github.com/oncemq/oncemq/internal/replica"
	"github.com/oncemq/oncemq/internal/state"
)

// transactions are the prepared ones, as package admin wants them.
type transactions struct{ replica *replica.Replica }

// Prepared implements admin.Transactions.
func (t transactions) Prepared(ctx context.Context) ([]admin.Transaction, error) {
	found := make(chan []state.BranchInfo, 1) // fn may still run after ctx has ended
	if err := t.replica.Read(ctx, func(m *state.Machine) { found <- m.Branches() }); err != nil {
		return nil, err
	}
	all := []admin.Transaction{}
	for _, b := range <-found {
		x := admin.Transaction{
			XID: admin.ShowXID(b.XID), User: b.Principal, Client: b.ContainerID, State: b.Outcome.String(),
			PreparedAt: time.UnixMilli(b.Prepared).UTC(), Sends: b.Sends, Holds: b.Holds,
		}
		if !b.Tx.IsZero() {
			x.ID = b.Tx.String()
		}
		if b.Decided != 0 {
			x.DecidedAt = time.UnixMilli(b.Decided).UTC()
		}
		all = append(all, x)
	}
	return all, nil
}
