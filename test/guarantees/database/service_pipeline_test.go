package database

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/oncemq/oncemq"
	"github.com/oncemq/oncemq/oncesql"
	"github.com/oncemq/oncemq/oncesql/oncepgx"
)

// pipelined is a service without a relay, whose rows stay in the outbox.
type pipelined struct {
	*goService
	t  *testing.T
	db database
}

func newPipelined(t *testing.T) pipelined {
	t.Parallel()
	db := newDatabase(t, "pgx")
	p := pipelined{newGoService(t, noBroker, db.DSN, oncesql.ServiceOptions{}), t, db}
	check(p.place(t.Context(), "warm-up", 0))
	return p
}

// run returns how many messages a function has stored. It follows a transaction at once, so that BEGIN is held back.
func (p pipelined) run(fn func(context.Context, pgx.Tx) error) (stored int, err error) {
	must(p.db.Exec("DELETE FROM oncemq.outbox; DELETE FROM done"))
	check(p.Transaction(p.t.Context(), func(context.Context, pgx.Tx) error { return nil }))
	err = p.Transaction(p.t.Context(), fn)
	return p.db.count("oncemq.outbox"), err
}

func (p pipelined) send(ctx context.Context, tx pgx.Tx, body string) error {
	return p.Send(ctx, tx, "sales", body, &oncemq.Message{GroupID: "customer"})
}

func (p pipelined) refuse(body string) {
	must(p.db.Exec("ALTER TABLE oncemq.outbox ADD CHECK (position('" + body + "' IN message) = 0)"))
}

const needsSend = "INSERT INTO done SELECT 1 / count(*) FROM oncemq.outbox WHERE seq > $1"

// nextCalls are the ways to follow a send. Each fails unless the server has the message.
var nextCalls = map[string]func(context.Context, pgx.Tx) error{
	"Exec": func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Exec(ctx, needsSend, 0)) },
	"several statements": func(ctx context.Context, tx pgx.Tx) error {
		return errorOf(tx.Exec(ctx, "SELECT 1; "+strings.Replace(needsSend, "$1", "0", 1)))
	},
	"options": func(ctx context.Context, tx pgx.Tx) error {
		return errorOf(tx.Exec(ctx, needsSend, pgx.QueryExecModeSimpleProtocol, 0))
	},
	"Query": func(ctx context.Context, tx pgx.Tx) error {
		rows, _ := tx.Query(ctx, needsSend+" RETURNING n", 0)
		return errorOf(pgx.CollectRows(rows, pgx.RowTo[int]))
	},
	"QueryRow": func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, needsSend+" RETURNING n", 0).Scan(new(int))
	},
	"SendBatch": func(ctx context.Context, tx pgx.Tx) error {
		batch := new(pgx.Batch)
		batch.Queue(needsSend, 0)
		return tx.SendBatch(ctx, batch).Close()
	},
	"CopyFrom": func(ctx context.Context, tx pgx.Tx) error {
		return errorOf(tx.CopyFrom(ctx, pgx.Identifier{"done"}, []string{"n"}, pgx.CopyFromRows([][]any{{1}})))
	},
	"Begin": func(ctx context.Context, tx pgx.Tx) error {
		return pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error { return errorOf(nested.Exec(ctx, needsSend, 0)) })
	},
	"Conn": func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Conn().Exec(ctx, needsSend, 0)) },
	"LargeObjects": func(ctx context.Context, tx pgx.Tx) error {
		objects := tx.LargeObjects()
		return errorOf(objects.Create(ctx, 0))
	},
}

func errorOf[T any](_ T, err error) error { return err }

func TestAHeldSendPrecedesEachCallOrFailsItsTransaction(t *testing.T) {
	p := newPipelined(t)
	p.refuse("refused")
	ended, end := context.WithCancel(t.Context())
	end()
	for name, next := range nextCalls {
		stored, err := p.run(func(ctx context.Context, tx pgx.Tx) error {
			check(p.send(ctx, tx, "fine"))
			return next(ctx, tx)
		})
		want(t, name, fmt.Sprint(stored, err), "1 <nil>")

		stored, err = p.run(func(ctx context.Context, tx pgx.Tx) error {
			check(p.send(ctx, tx, "fine"))
			wantError(t, next(ended, tx), context.Canceled)
			return nil
		})
		want(t, name+" with an ended context stores the message or fails", stored == 1, err == nil)

		stored, err = p.run(func(ctx context.Context, tx pgx.Tx) error {
			check(p.send(ctx, tx, "refused"))
			want(t, name+" fails after a refused send", next(ctx, tx) != nil, true)
			return nil
		})
		wantErrorText(t, err, "23514")
		want(t, name+": rows after a refused send", stored+p.db.count("done"), 0)
	}
}

func TestAStatementThatCarriesASendFailsAsItWouldAlone(t *testing.T) {
	p := newPipelined(t)
	for _, asksFirst := range []bool{false, true} {
		run := func(text string, argument any) (stored int, own, err error) {
			stored, err = p.run(func(ctx context.Context, tx pgx.Tx) error {
				if asksFirst {
					check(bookSale(ctx, tx, purchase{1}))
				}
				check(p.send(ctx, tx, "fine"))
				_, own = tx.Exec(ctx, text, argument)
				return nil
			})
			return stored, own, err
		}
		stored, own, err := run("INSERT INTO done VALUES ($1)", struct{}{})
		wantErrorText(t, own, "encode")
		want(t, "after an argument that pgx refuses", fmt.Sprint(stored, err), "1 <nil>")

		stored, own, err = run("INSERT INTO missing VALUES ($1)", 1)
		wantErrorText(t, own, "42P01")
		wantError(t, err, oncesql.ErrTxEnded)
		want(t, "work may be committed", errors.Is(err, oncemq.ErrRejected), false)
		want(t, "rows", stored+p.db.count("done"), 0)
	}
}

func TestASavepointRecoversFromARefusedSend(t *testing.T) {
	p := newPipelined(t)
	p.refuse("refused")
	for name, try := range map[string]func(context.Context, pgx.Tx) error{
		"statements": func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Exec(ctx, "savepoint s"))
			err := p.send(ctx, tx, "refused")
			must(tx.Exec(ctx, "ROLLBACK TO s"))
			return err
		},
		"a nested transaction": func(ctx context.Context, tx pgx.Tx) error {
			return pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error { return p.send(ctx, nested, "refused") })
		},
	} {
		stored, err := p.run(func(ctx context.Context, tx pgx.Tx) error {
			check(p.send(ctx, tx, "before"))
			wantErrorText(t, try(ctx, tx), "23514")
			return p.send(ctx, tx, "after")
		})
		want(t, name, fmt.Sprint(stored, err), "2 <nil>")
	}
}

func TestACommitIsUnknownOnlyIfTheServerMayHaveTriedIt(t *testing.T) {
	p := newPipelined(t)
	p.refuse("refused")
	n, through := newNetwork(t, p.db)
	p.goService = newGoService(t, noBroker, through.DSN, oncesql.ServiceOptions{})
	var late pgx.Tx
	sell := func(body string, last func(pgx.Tx)) (int, error) {
		return p.run(func(ctx context.Context, tx pgx.Tx) error {
			check(bookSale(ctx, tx, purchase{1}))
			last(tx)
			return p.Send(ctx, tx, "sales", body, nil) // without a group, it goes with the commit
		})
	}
	_, err := sell("refused", func(pgx.Tx) {})
	wantErrorText(t, err, "23514")
	want(t, "a skipped commit is unknown", errors.Is(err, oncesql.ErrCommitUnknown), false)

	stored, err := sell("fine", func(tx pgx.Tx) { must(tx.Exec(t.Context(), "ROLLBACK; BEGIN")) })
	wantError(t, err, oncesql.ErrTxEnded)
	want(t, "messages of another transaction", stored, 0)

	want(t, "a usual commit", errorOf(sell("fine", func(tx pgx.Tx) { late = tx })), nil)
	wantError(t, bookSale(t.Context(), late, purchase{2}), pgx.ErrTxClosed)
	wantError(t, p.send(t.Context(), late, "late"), pgx.ErrTxClosed)

	_, err = sell("fine", func(pgx.Tx) { n.beforeAnswer("COMMIT", n.cut) })
	wantError(t, err, oncesql.ErrCommitUnknown)
}

func TestAHeldSendWaitsForItsGroupBeforeItGetsItsNumber(t *testing.T) {
	p := newPipelined(t)
	second := make(chan error, 1)
	must(p.run(func(ctx context.Context, tx pgx.Tx) error {
		check(p.send(ctx, tx, "1"))
		check(bookSale(ctx, tx, purchase{1}))
		go func() {
			second <- p.Transaction(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return p.send(ctx, tx, "3") })
		}()
		until("the second waits", func() bool {
			return p.db.count("pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()") == 1
		})
		return p.send(ctx, tx, "2")
	}))
	check(<-second)
	want(t, "the order", strings.Join(storedBodies(p.db, "oncemq.outbox"), " "), `"1" "2" "3"`)
}

func TestAWaitForAGroupEndsWithAKnownOutcome(t *testing.T) {
	p := newPipelined(t)
	holder := must(p.db.Begin())
	defer func() { check(holder.Rollback()) }()
	outbox := &oncesql.Outbox{DB: p.db.DB, Table: "oncemq.outbox"}
	check(outbox.Add(t.Context(), holder, &oncemq.Message{To: "sales", GroupID: "customer"}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() {
		result <- p.Transaction(ctx, func(ctx context.Context, tx pgx.Tx) error {
			return errors.Join(bookSale(ctx, tx, purchase{1}), p.send(ctx, tx, "late"))
		})
	}()
	until("it waits", func() bool {
		return p.db.count("pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()") == 1
	})
	cancel()
	err := <-result
	want(t, fmt.Sprint(err, " is a known failure"), err != nil && !errors.Is(err, oncesql.ErrCommitUnknown), true)
	wantError(t, err, context.Canceled)
}

func TestATransactionThatItsContextEndsSaysSo(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	err := newPipelined(t).Transaction(ctx, func(context.Context, pgx.Tx) error {
		cancel()
		return net.ErrClosed // as from a statement that was running
	})
	wantError(t, err, context.Canceled)
	wantError(t, err, net.ErrClosed)
}

// sendAtOnce makes 500 sends from as many goroutines, half of them with a group.
func sendAtOnce[Tx any](ctx context.Context, s *oncesql.Service[Tx], tx Tx) error {
	var senders sync.WaitGroup
	errs := make([]error, 500)
	for i := range errs {
		senders.Go(func() { errs[i] = s.Send(ctx, tx, "sales", i, &oncemq.Message{GroupID: strings.Repeat("g", i%2)}) })
	}
	senders.Wait()
	return errors.Join(errs...)
}

func TestGoroutinesCanSendInOneTransaction(t *testing.T) {
	p := newPipelined(t)
	for _, first := range append(slices.Repeat([]string{"SELECT 1"}, 20), "SAVEPOINT s") {
		want(t, "messages after "+first, must(p.run(func(ctx context.Context, tx pgx.Tx) error {
			must(tx.Exec(ctx, first))
			return sendAtOnce(ctx, p.Service, tx)
		})), 500)
	}
	std, own := must(oncesql.NewService("shop", noBroker, p.db.DB, nil)), must(p.db.Begin())
	check(errors.Join(sendAtOnce(t.Context(), std, own), own.Commit()))
	want(t, "messages with those of database/sql", p.db.count("oncemq.outbox"), 1000)
}

func storedBodies(db database, table string) (bodies []string) {
	rows := must(db.Query("SELECT message FROM " + table + " ORDER BY seq"))
	for rows.Next() {
		var encoded []byte
		check(rows.Scan(&encoded))
		bodies = append(bodies, fmt.Sprint(must(oncemq.ParseMessage(encoded)).Value))
	}
	check(rows.Err())
	return bodies
}

func TestAFunctionsFirstStatementPrecedesItsSnapshot(t *testing.T) {
	p := newPipelined(t)
	const set, show = "set transaction isolation level serializable", "SHOW transaction_isolation"
	var level string
	must(p.run(func(ctx context.Context, tx pgx.Tx) error {
		must(tx.Exec(ctx, set))
		return tx.QueryRow(ctx, show).Scan(&level)
	}))
	want(t, "the level with pgx", level, "serializable")

	plain := must(oncesql.NewService("shop", noBroker, p.db.DB, nil))
	check(plain.Transaction(t.Context(), func(_ context.Context, tx *sql.Tx) error {
		must(tx.Exec(set))
		must(p.db.Exec(insertDone))
		must(tx.Exec("LOCK TABLE done"))
		return tx.QueryRow("SELECT current_setting('transaction_isolation') || count(*) FROM done").Scan(&level)
	}))
	want(t, "the level with database/sql, and the rows from before the lock", level, "serializable1")
}

func manySends(n int, inGroups bool) (all []oncesql.Outgoing, bodies []string) {
	for i := range n {
		x := oncesql.Outgoing{Address: fmt.Sprint("sales", i%3), Value: i}
		if inGroups {
			x.Fields = &oncemq.Message{GroupID: fmt.Sprint(i)}
		}
		all, bodies = append(all, x), append(bodies, fmt.Sprint(i))
	}
	return all, bodies
}

func TestSendAllStoresAllInOrderOrNone(t *testing.T) {
	onEach(t, func(t *testing.T, b *broker, db database) {
		s := must(oncesql.NewService("shop", noBroker, db.DB, &oncesql.ServiceOptions{OutboxTable: "sent"}))
		all, bodies := manySends(1200, true)
		all[7].Value = strings.Repeat("x", 5<<20) // it needs a statement of its own
		bodies[7] = fmt.Sprintf("%q", all[7].Value)
		check(s.Transaction(b.ctx, func(ctx context.Context, tx *sql.Tx) error {
			wantErrorText(t, s.SendAll(ctx, tx, []oncesql.Outgoing{all[0], {Value: "no address"}}), "needs its address")
			check(s.SendAll(ctx, tx, nil))
			return s.SendAll(ctx, tx, all)
		}))
		want(t, "all are stored in order", slices.Equal(storedBodies(db, "sent"), bodies), true)
	})
}

func TestSendAllLocksGroupsInOneOrder(t *testing.T) {
	onServers(t, func(t *testing.T, b *broker, db database) {
		s := must(oncesql.NewService("shop", noBroker, db.DB, nil))
		up, _ := manySends(1000, true)
		down := slices.Clone(up)
		slices.Reverse(down)
		want(t, "the tables exist", s.Health(b.ctx).Database, true)
		results := make(chan error, 2)
		for _, all := range [][]oncesql.Outgoing{up, down} {
			go func() {
				results <- s.Transaction(b.ctx, func(ctx context.Context, tx *sql.Tx) error { return s.SendAll(ctx, tx, all) })
			}()
		}
		want(t, "their errors", errors.Join(<-results, <-results), nil)
	})
}

func TestHeldSendsLockAllGroupsAtHalfOfTheLockTable(t *testing.T) {
	t.Parallel()
	_, db := ownPostgres(t, "max_connections=20") // it has room for 1,280 locks
	s := newGoService(t, noBroker, db.DSN, oncesql.ServiceOptions{})
	all, bodies := manySends(3000, true)
	check(s.Transaction(t.Context(), func(ctx context.Context, tx pgx.Tx) error {
		for _, x := range all {
			check(s.Send(ctx, tx, x.Address, x.Value, x.Fields))
		}
		check(bookSale(ctx, tx, purchase{1}))
		wantBetween(t, "locks", float64(db.count("pg_locks WHERE locktype = 'advisory'")), 500, 503)
		return nil
	}))
	want(t, "all are stored in order", slices.Equal(storedBodies(db, "oncemq.outbox"), bodies), true)
}

func TestAHandlerCommitsWithItsMarkerInATenantsScope(t *testing.T) {
	t.Parallel()
	b, db, tenant := newBroker(t), newDatabase(t, "pgx"), newName()
	b.setPolicy("sales", map[string]any{"max-failures": 1})
	must(db.Exec("CREATE ROLE " + tenant))
	s := must(oncepgx.NewService("shop", b.URLs(), db.DSN, &oncesql.ServiceOptions{OnError: func(error) {}}))
	oncesql.Handle(s, "sales", nil, func(ctx context.Context, tx pgx.Tx, m *oncemq.Message) error {
		check(bookSale(ctx, tx, purchase{1}))
		return errorOf(tx.Exec(ctx, m.Value.(string)))
	})
	b.send("sales", &oncemq.Message{ID: "1", Value: "SET LOCAL search_path = nowhere; SET LOCAL ROLE " + tenant})
	b.send("sales", &oncemq.Message{ID: "2", Value: "ROLLBACK; BEGIN; " + insertDone})
	check(s.Start(b.ctx))
	until("both are done", func() bool { return b.depth("sales") == 0 })
	check(s.Stop(b.ctx))
	want(t, "sales and dead letters", fmt.Sprint(db.count("done"), b.depth("DLQ.sales")), "1 1")
}
