package oncesql

import (
	"context"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql/internal/backend"
)

// Package oncepgx gets these calls through package backend, so that they are no part of the public API.
func init() {
	type initializer interface {
		init(name, urls string, database backend.Database, opts *ServiceOptions) error
	}
	backend.InitService = func(s any, name, urls string, database backend.Database, opts any) error {
		return s.(initializer).init(name, urls, database, opts.(*ServiceOptions))
	}
	backend.Handle = func(ctx context.Context, b any, pool backend.Pool, d *oncemq.Delivery, fn backend.Func) error {
		return b.(*Inbox).handle(ctx, pool, d, fn)
	}
	backend.RecordDelivery = func(ctx context.Context, b any, tx querier, d *oncemq.Delivery) (bool, error) {
		return b.(*Inbox).recordDelivery(ctx, tx, d)
	}
	backend.Record = func(ctx context.Context, b any, tx querier, id string) (bool, error) {
		return b.(*Inbox).recordID(ctx, tx, id)
	}
	backend.AddAll = func(ctx context.Context, o any, tx querier, all []*oncemq.Message) error {
		return o.(*Outbox).addAll(ctx, tx, all)
	}
}
