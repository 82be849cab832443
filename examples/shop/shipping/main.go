// Command shipping records a shipment for each paid order.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5"
	"go.opentelemetry.io/otel"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/oncemq/oncemq/onceotel"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

type order struct{ ID, Customer, Note string }

func ship(ctx context.Context, tx pgx.Tx, o order) error {
	_, err := tx.Exec(ctx, "INSERT INTO shipments (id, customer, note) VALUES ($1, $2, $3)", o.ID, o.Customer, o.Note)
	return err
}

// handOver handles the message of the schedule "pickup".
func handOver(ctx context.Context, tx pgx.Tx, _ struct{}) error {
	handed, err := tx.Exec(ctx, "UPDATE shipments SET collected = now() WHERE collected IS NULL")
	if err == nil {
		log.Printf("the carrier collects %d shipments", handed.RowsAffected())
	}
	return err
}

func run(ctx context.Context, broker, database string) error {
	if err := migrate(ctx, database); err != nil {
		return err
	}
	service, err := oncepgx.NewService("shipping", broker, database, &oncesql.ServiceOptions{Tracing: onceotel.Tracer{}})
	if err != nil {
		return err
	}
	oncesql.Handle(service, "topic://paid", nil, ship)
	oncesql.Handle(service, "pickups", nil, handOver)
	return service.Run(ctx)
}

// migrate stands in for a migration tool.
func migrate(ctx context.Context, database string) error {
	db, err := pgx.Connect(ctx, database)
	if err != nil {
		return err
	}
	_, err = db.Exec(ctx,
		"CREATE TABLE IF NOT EXISTS shipments (seq serial, id text, customer text, note text, collected timestamptz)")
	return errors.Join(err, db.Close(ctx))
}

func main() {
	otel.SetTracerProvider(sdk.NewTracerProvider()) // give it an exporter to see the traces
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, os.Getenv("BROKER_URL"), os.Getenv("DATABASE_URL"))
	stop()
	if err != nil {
		log.Fatal(err)
	}
}
