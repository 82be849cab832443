package main

import (
	"context"
	"crypto/rand"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncetest"
)

// The database commits, but the broker never hears of it, and so delivers the order again.
func TestShipsOnceWhenTheBrokersCommitIsLost(t *testing.T) {
	database := os.Getenv("DATABASE_URL")
	if database == "" {
		t.Skip("set DATABASE_URL")
	}
	cluster := oncetest.Options{Definitions: "../definitions.yaml"}.New(t, 3)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	client, err := oncemq.Dial(ctx, cluster.URLs(), nil)
	check(t, err)
	id := rand.Text()
	paid, err := oncemq.NewJSON(order{ID: id, Customer: "alice"})
	check(t, err)
	check(t, client.Send(ctx, "topic://paid", paid))
	check(t, client.Close(ctx))

	dropped := cluster.DropCommit()
	ended := make(chan error, 1)
	go func() { ended <- run(ctx, cluster.URLs(), database) }()
	select {
	case <-dropped:
	case err := <-ended:
		t.Fatal("the service has ended:", err)
	}
	for depth := 1; depth > 0; { // each call waits for the cluster
		depth, err = cluster.Depth(ctx, "topic://paid::shipping")
		check(t, err)
	}
	stop()
	check(t, <-ended)

	db, err := pgx.Connect(t.Context(), database)
	check(t, err)
	var shipments int
	check(t, db.QueryRow(t.Context(), "SELECT count(*) FROM shipments WHERE id = $1", id).Scan(&shipments))
	check(t, db.Close(t.Context()))
	if shipments != 1 {
		t.Errorf("the order has %d shipments, want 1", shipments)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
