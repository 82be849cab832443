package oncesql

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/oncemq/oncemq/internal/client/received"
)

// An attempt for several messages first adds all their rows with one statement. If each row is new, so is each message.
// Otherwise it starts again, and claims one message after the other.

var (
	errNotAllNew = errors.New("oncesql: the inbox has some rows of the batch")
	errDepends   = errors.New("oncesql: the message depends on an earlier one of its batch")
)

// checkIndependent returns an error for the first entry whose claim would read the unfinished rows of an earlier one.
func checkIndependent(entries []*entry) error {
	ids, locks := make(map[string]bool, len(entries)), make(map[string]bool, len(entries))
	for i, e := range entries {
		id, own := received.WithoutSuffixes(e.id), workRow+e.job.Name
		_, isNamed := locks[own] // by a lineage, or as another entry's own
		depends := ids[id] || isNamed
		for _, step := range e.job.Lineage.Steps {
			depends = depends || locks[lockOf(step)]
			locks[lockOf(step)] = false
		}
		if depends {
			return received.AtIndex(i, errDepends)
		}
		ids[id], locks[own] = true, true
	}
	return nil
}

// claimTogether is claim for all entries, or returns errNotAllNew. The transaction must then be rolled back.
func (a *attempt) claimTogether(ctx context.Context) error {
	var rows []inboxRow
	own, places := key(a.consumer), placesOf(a.consumer)
	sides := make([][]sideRow, len(a.entries))
	for i, e := range a.entries {
		if err := e.checkReturn(ctx, a.tx, e.id); err != nil {
			return a.failClaim(i, err)
		}
		sides[i] = slices.Concat(e.placeRows(), e.openingRows())
		rows = append(rows, inboxRow{own, sideRow{key(e.id), e.handledAt}})
		for _, side := range sides[i] {
			rows = append(rows, inboxRow{places, side})
		}
	}
	// All batches lock in the same order, and IDs first as a single claim does, so that they do not deadlock.
	slices.SortFunc(rows, func(x, y inboxRow) int {
		if x.consumer == y.consumer {
			return strings.Compare(x.id, y.id)
		} else if x.consumer == own {
			return -1
		}
		return 1
	})
	switch added, err := a.addMany(ctx, a.tx, rows); {
	case err != nil:
		return a.failClaim(0, err)
	case added < int64(len(rows)):
		return errNotAllNew
	}
	for i, e := range a.entries {
		added := rowSet{}
		for _, side := range sides[i] {
			added[side.id] = true
		}
		e.addedID, e.isFresh = true, true
		if err := e.checkClaim(ctx, a.tx, added); err != nil {
			return a.failClaim(i, err)
		}
	}
	return nil
}

// addMany returns how many of the rows were missing.
func (e *entry) addMany(ctx context.Context, q querier, rows []inboxRow) (int64, error) {
	if e.dialect == postgres {
		return e.addManyAtOnce(ctx, q, rows)
	}
	insert := e.sql("INSERT {ignore} INTO {table} (consumer, id, handled_at) VALUES ")
	n, err := q.Exec(ctx, insert+e.tuples(rows)+e.sql(" {if new}"))
	return n, classifyOwn(ctx, e.wrap(err))
}

// claimOrder returns the indexes of the entries, sorted by the rows that they may share with other batches.
func claimOrder(entries []*entry) []int {
	order := make([]int, len(entries))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		x, y := entries[i], entries[j]
		return cmp.Or(slices.Compare(x.job.Lineage.Steps, y.job.Lineage.Steps), strings.Compare(key(x.id), key(y.id)))
	})
	return order
}
